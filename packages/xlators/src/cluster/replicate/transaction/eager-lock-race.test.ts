import { BrickSet, good, type SetGraph, until } from '@ashlar/testkit'
import { afterEach, beforeEach, expect, it } from 'vitest'
import { replicate } from '../index.ts'

const UNLOCK_MS_MAX = 8000

let bricks: BrickSet
let client: SetGraph
beforeEach(async () => {
  bricks = await BrickSet.start({ count: 3 })
  client = await bricks.join(replicate, { 'quorum-type': 'auto' })
  await bricks.write('/file', 'content')
})
afterEach(() => bricks.stop())
it('sends no write after the eager lock is released', async () => {
  const fd = await client.volume.open('/file')
  good(await client.volume.writeFd(fd, 'before'))
  const seen: string[] = []
  let resume = () => {}
  const gate = new Promise<undefined>(resolve => {
    resume = () => resolve(undefined)
  })
  let first = true
  client.faultInjector(0).interfere(fop => {
    seen.push(fop)
    if (fop !== 'fxattrop' || !first) return undefined
    first = false
    return gate // the blame of brick 1 is slow
  })
  await client.cut(1)
  const writing = client.volume.writeFd(fd, 'behind')
  await until(
    'unlocked',
    UNLOCK_MS_MAX,
    () => seen.includes('inodelk') || seen.includes('compound'),
  )
  seen.push('| released |')
  resume()
  good(await writing)
  fd.unref()
  expect(seen.slice(seen.indexOf('| released |') + 1)[0]).not.toBe('writev')
})
