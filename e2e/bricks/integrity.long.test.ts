// Bitrot detection and `volume check` on every volume type, and after a kill.
import { randomBytes, randomUUID } from 'node:crypto'
import * as fs from 'node:fs'
import { readFile, writeFile } from 'node:fs/promises'
import * as sys from '@ashlar/sys'
import { Cluster, isAlive, plantFiles, sampled, signal, until, WAIT_MS } from '@ashlar/testkit'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { obstacle } from '../support/mounted.ts'
import { VOLUME_TYPES } from '../support/volume-types.ts'

const TIMEOUT = { timeout: 300_000 }
const CONTENT = randomBytes(700_001)

describe.skipIf(obstacle !== undefined)('silent damage', () => {
  let cluster: Cluster
  beforeAll(async () => void (cluster = await Cluster.start()))
  afterAll(() => cluster?.[Symbol.asyncDispose](), TIMEOUT.timeout)

  const run = (words: string) => cluster.command(...words.split(' '))
  const json = async (words: string) =>
    JSON.parse((await cluster.gluster(...words.split(' '), '--json')).out)
  const findings = async (words: string) =>
    (await json(`volume check ${words}`)).check.findings.map(f => `${f.kind} ${f.outcome}`)
  const scrubs = async (name: string) =>
    (await json(`volume bitrot ${name} scrub status`)).bitrot.bricks
  const holders = (name: string, bricks: number, file: string) =>
    Array.from({ length: bricks }, (_, i) => `${cluster.brickPath(name, i + 1)}/${file}`).filter(
      path => fs.existsSync(path),
    )
  const xattr = (path: string, key: string) => sys.lgetxattr(path, key) as Buffer
  const isSigned = (path: string) => Buffer.isBuffer(xattr(path, 'trusted.bit-rot.signature'))
  const handleOf = (path: string) => {
    const hex = xattr(path, 'trusted.gfid').toString('hex')
    const gfid = hex.replace(/(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-')
    const root = /.*\/bricks\/[^/]+/.exec(path)![0]
    return `${root}/.glusterfs/${hex.slice(0, 2)}/${hex.slice(2, 4)}/${gfid}`
  }
  const removeFromBrick = (path: string) => [handleOf(path), path].map(each => fs.rmSync(each))
  const sign = async (name: string) => {
    await run(`volume bitrot ${name} enable`)
    await run(`volume bitrot ${name} signing-time 1`)
  }

  test.each(
    sampled(
      ['distributed', 'distributed-dispersed', 'distributed-striped-replicated'],
      VOLUME_TYPES,
    ),
  )('is repaired or reported on a $name volume', TIMEOUT, async type => {
    const { name, shape, bricks } = type
    await cluster.volume(name, bricks, {}, shape)
    const mount = await cluster.mount(name)
    await writeFile(`${mount.path}/file`, CONTENT)
    await mount.unmount()
    await sign(name)
    const copies = holders(name, bricks, 'file')
    await until('the file is signed', WAIT_MS, () => copies.every(isSigned))
    expect(await findings(name)).toEqual([])

    const before = fs.readFileSync(copies[0])
    fs.writeFileSync(copies[0], 'rotten', { flag: 'r+' })
    await run(`volume bitrot ${name} scrub ondemand`)
    const isRedundant = /replicated|dispersed/.test(name)
    if (isRedundant)
      await until('the repair', WAIT_MS, async () =>
        (await scrubs(name)).some(({ repaired }) => repaired === 1),
      )
    else
      await until('health names the file', WAIT_MS, async () =>
        (await json('pool health')).pool.health.problems.some(
          ({ code, volume, reason }) =>
            code === 'FILE_DAMAGED' && volume === name && reason.includes('/file'),
        ),
      )
    const again = await cluster.mount(name)
    const read = await readFile(`${again.path}/file`).catch(error => error.code)
    expect(isRedundant ? read.equals(CONTENT) : read).toBe(isRedundant ? true : 'EIO')
    expect(fs.readFileSync(copies[0]).equals(before)).toBe(isRedundant)
    await again.unmount()
    await run(`volume stop ${name}`)
  })

  test('in the form of leftovers is set aside', TIMEOUT, async () => {
    const sharded = { 'features.shard': 'on', 'features.shard-block-size': '4MB' }
    await cluster.volume('blocks', 2, sharded)
    const { path } = await cluster.mount('blocks')
    for (const file of ['kept', 'lost'])
      await writeFile(`${path}/${file}`, Buffer.alloc(5 << 20, 1))
    removeFromBrick(holders('blocks', 2, 'lost')[0])
    const isLinkto = (each: string) => fs.statSync(each).mode === 0o101000
    let name = 'renamed'
    await writeFile(`${path}/${name}`, '')
    while (!holders('blocks', 2, name).some(isLinkto))
      await fs.promises.rename(`${path}/${name}`, `${path}/${(name = randomUUID())}`)
    expect(await findings('blocks')).toEqual(['shard found'])
    removeFromBrick(holders('blocks', 2, name).find(each => !isLinkto(each))!)
    expect((await findings('blocks repair')).sort()).toEqual(['linkto repaired', 'shard repaired'])
    expect(await findings('blocks')).toEqual([])
    expect((await readFile(`${path}/kept`)).equals(Buffer.alloc(5 << 20, 1))).toBe(true)

    await cluster.volume('pieces', 2, {}, ['stripe', '2'])
    await writeFile(`${(await cluster.mount('pieces')).path}/lost`, CONTENT)
    removeFromBrick(`${cluster.brickPath('pieces', 1)}/lost`)
    expect(await findings('pieces repair')).toEqual(['piece repaired'])
    expect(await findings('pieces')).toEqual([])
  })

  test('is found by a check and a scrub that are killed halfway', TIMEOUT, async () => {
    const count = 8000
    await cluster.volume('many', 2, {}, ['replica', '2'])
    await plantFiles(cluster, { volume: 'many', replicas: 2, count, bytes: 4096 })
    const kill = async (pid: number) => {
      signal(pid, 'SIGKILL')
      await until('the process has exited', WAIT_MS, () => !isAlive(pid))
    }
    const saved = (path: string) =>
      fs.existsSync(path) ? JSON.parse(fs.readFileSync(path, 'utf8')) : undefined

    const scanned = () =>
      saved(`${cluster.path}/glusterd/jobs/check/many.state`)?.progress.scanned ?? 0
    const checked = json('volume check many')
    await until('a checkpoint of the check', WAIT_MS, () => scanned() > count / 4)
    await kill(cluster.checkPid('many')!)
    const checkpoint = scanned()
    expect(checkpoint).toBeLessThan(count)
    await until('the check goes on', WAIT_MS, () => scanned() !== checkpoint)
    expect(scanned()).toBeGreaterThan(checkpoint)
    // The root and eight directories.
    expect((await checked).check).toMatchObject({ scanned: count + 9, findings: [] })

    await sign('many')
    const state = () => saved(`${cluster.brickPath('many', 1)}/.glusterfs/bitrot/state.json`)
    await until('the files are signed', WAIT_MS, () => state()?.signing === null)
    await run('volume bitrot many scrub ondemand')
    await until('a checkpoint of the scrub', WAIT_MS, () => state().counts.files > count / 4)
    await kill(cluster.brickPid('many', 1)!)
    const verified = state().counts.files
    expect(verified).toBeLessThan(count)
    await run('volume start many force')
    await until('the scrub goes on', WAIT_MS, () => state().counts.files !== verified)
    expect(state().counts.files).toBeGreaterThan(verified)
    await until('the scrub ends', WAIT_MS, () => state().scrubbing === null)
    expect(state().counts).toMatchObject({ files: count, errors: 0 })
  })
})
