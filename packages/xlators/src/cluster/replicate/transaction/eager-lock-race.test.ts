import { BrickSet, good, type SetGraph, until } from '@ashlar/testkit'
import { afterEach, beforeEach, expect, it } from 'vitest'
import { replicate } from '../index.ts'

const WAIT_MS = 8000

let bricks: BrickSet
let client: SetGraph
beforeEach(async () => {
  bricks = await BrickSet.start({ count: 3 })
  client = await bricks.join(replicate, { 'quorum-type': 'auto' })
  await bricks.write('/file', 'content')
})
afterEach(() => bricks.stop())
it('sends no write after the release of the eager lock has begun', async () => {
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
  await until('the blame is sent', WAIT_MS, () => !first)
  // After a brick has come up, the next write begins the release.
  await client.reconnect(1)
  const releasing = client.volume.writeFd(fd, 'next', 100)
  await client.volume.stat('/')
  seen.push('| released |')
  resume()
  good(await writing)
  good(await releasing)
  fd.unref()
  expect(seen.slice(seen.indexOf('| released |') + 1)[0]).not.toBe('writev')
})
