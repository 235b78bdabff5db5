/** The jobs of `bench:scale`. Each one runs until it is finished or its time is up. */

import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { existsSync, mkdirSync, readFileSync, renameSync, statSync, writeFileSync } from 'node:fs'
import { opendir, writeFile } from 'node:fs/promises'
import { createInterface } from 'node:readline'
import { setTimeout as delay } from 'node:timers/promises'
import { BEHIND_FILE, type SnapshotBrick, SNAPSHOTS_DIRECTORY, takeSnapshot } from '@ashlar/brick'
import { type Env, gfidText, ROOT_GFID, silentLog, systemClock, systemRandom } from '@ashlar/core'
import { EC_VERSION_KEY } from '@ashlar/formats'
import { callBrick } from '@ashlar/glusterd'
import { lgetxattr, socketCalls } from '@ashlar/sys'
import { isAlive, succeed } from '@ashlar/testkit'
import { tcpNetwork } from '@ashlar/transport'
import { until } from '../command.ts'
import { CONTENT, STAMP } from './fill.ts'
import { type FilledVolume, TYPES, type VolumeType } from './volume.ts'

const POLL_MS = 100
/** The client works for this long before a brick fails. */
const BEFORE_FAULT_MS = 1000
const STEP_SECONDS_MAX = 60
const env: Env = {
  clock: systemClock,
  random: systemRandom(),
  log: silentLog,
  network: tcpNetwork(socketCalls),
}

export interface Progress {
  readonly seconds: number
  readonly finished: boolean
  /** The files that the job has handled, if it counts them. */
  readonly files?: number
  readonly note?: string
}

/** Prepares a job, and returns the part that is measured. */
type Prepare = (volume: FilledVolume) => Promise<(timeUp: AbortSignal) => Promise<Progress>>

function stopwatch(): () => number {
  const start = performance.now()
  return () => (performance.now() - start) / 1000
}

/** Returns false if the time is up first. */
async function poll(
  timeUp: AbortSignal,
  isDone: () => boolean | Promise<boolean>,
): Promise<boolean> {
  while (!(await isDone())) {
    if (timeUp.aborted) return false
    await delay(POLL_MS)
  }
  return true
}

/** Runs a command that prints each file's size in a second mount, the large directory first. */
function list(program: string, words: readonly string[]): Prepare {
  return async volume => {
    const { path } = await volume.cluster.mount('gv0')
    return async timeUp => {
      const elapsed = stopwatch()
      const child = spawn(program, [`${path}/large`, `${path}/tree`, ...words], {
        stdio: ['ignore', 'pipe', 'inherit'],
      })
      timeUp.addEventListener('abort', () => child.kill())
      const size = ` ${TYPES[volume.type].fileBytes} `
      let files = 0
      createInterface(child.stdout).on('line', line => {
        if (line.includes(size) && line.includes('file-')) files += 1
      })
      await once(child, 'close')
      if (!child.killed) assert.equal(files, volume.files)
      return { seconds: elapsed(), finished: !child.killed, files }
    }
  }
}

function isLargeHealed(volume: FilledVolume): boolean {
  const xattr = (n: number, key: string): string => {
    const value = lgetxattr(`${volume.brick(n)}/large`, key)
    return typeof value === 'number' ? '' : value.toString('hex')
  }
  if (existsSync(`${volume.brick(1)}/${BEHIND_FILE}`)) return false
  if (!existsSync(`${volume.brick(1)}/large/missed`)) return false
  if (volume.type !== 'replica 2') return xattr(0, EC_VERSION_KEY) === xattr(1, EC_VERSION_KEY)
  return /^0*$/.test(xattr(0, 'trusted.afr.gv0-client-1') + xattr(1, 'trusted.afr.dirty'))
}

/** From the start of a failed brick until the large directory is healed. */
function restart(losesPower: boolean): Prepare {
  return async volume => async timeUp => {
    const { pid } = volume.process(1)
    const glusterd = volume.cluster.glusterdPid as number
    await delay(BEFORE_FAULT_MS)
    // It would restart the brick too early.
    process.kill(glusterd, 'SIGSTOP')
    try {
      process.kill(pid, 'SIGKILL')
      if (losesPower) await volume.cutPower(1)
      await until('the brick exits', STEP_SECONDS_MAX, () => !isAlive(pid))
      await writeFile(`${volume.mount.path}/large/missed`, CONTENT)
      if (losesPower) await volume.remount(1)
    } finally {
      process.kill(glusterd, 'SIGCONT')
    }
    const elapsed = stopwatch()
    await volume.command('volume start gv0 force')
    const note = `started in ${elapsed().toFixed(1)} s`
    const finished = await poll(timeUp, () => isLargeHealed(volume))
    return { seconds: elapsed(), finished, note }
  }
}

async function hasFile(directory: string): Promise<boolean> {
  if (!existsSync(directory)) return false
  for await (const { name } of await opendir(directory)) if (name.startsWith('file-')) return true
  return false
}

/** Counts the new brick's entries. Self-heal creates a directory's entries before it copies their data. */
const replace: Prepare = async volume => {
  const place = await volume.addDisk()
  const brick = volume.brick(TYPES[volume.type].bricks)
  return async timeUp => {
    const old = `${volume.cluster.host}:${volume.brick(1)}`
    await volume.command(`volume replace-brick gv0 ${old} ${place} commit force`)
    const elapsed = stopwatch()
    const count = async (size: string): Promise<number> => {
      const test = `-name .glusterfs -prune -o -name file-* ${size} -printf .`.split(/ +/)
      return (await succeed('find', [brick, '-ignore_readdir_race', ...test])).length
    }
    // Self-heal first compares the listings, which would distort a sampled rate.
    await poll(timeUp, () => hasFile(`${brick}/large`))
    const [before, began] = [await count(''), elapsed()]
    const index = `${volume.brick(0)}/.glusterfs/indices/xattrop`
    // Counting is costly, so it waits until the index fits into one block.
    const finished = await poll(
      timeUp,
      async () =>
        statSync(index).blocks <= 8 &&
        existsSync(`${brick}/tree/d0/file-0`) &&
        (await count('-size +0')) === volume.files,
    )
    const seconds = elapsed() - began
    const files = (await count('')) - before
    return { seconds, finished, files, note: `after ${began.toFixed(1)} s until the first entry` }
  }
}

const scrub: Prepare = async volume => {
  const path = `${volume.brick(0)}/.glusterfs/bitrot/state.json`
  const state = (): { scrubbing: string | null; counts: { files: number; errors: number } } =>
    JSON.parse(readFileSync(path, 'utf8'))
  for (const words of ['enable', 'scrub-throttle aggressive', 'scrub status'])
    await volume.command(`volume bitrot gv0 ${words}`)
  // The files have their signatures already, so the signer's first crawl is skipped.
  await volume.command('volume stop gv0')
  writeFileSync(path, JSON.stringify({ ...state(), signing: null, stamp: STAMP }))
  await volume.command('volume start gv0')
  await until('the mount has reconnected', STEP_SECONDS_MAX, () =>
    existsSync(`${volume.mount.path}/tree/d2`),
  )
  return async timeUp => {
    await volume.command('volume bitrot gv0 scrub ondemand')
    const elapsed = stopwatch()
    const finished = await poll(timeUp, () => state().scrubbing === null)
    const { files, errors } = state().counts
    assert.equal(errors, 0)
    assert(!finished || files >= volume.files, 'the scrub has skipped files')
    return { seconds: elapsed(), finished, files }
  }
}

/** Recycles the spare tree through the brick's control call, since a schedule runs at most hourly. */
const snapshot: Prepare = async volume => {
  // Without a schedule, it would delete the spare tree.
  await volume.cluster.stopGlusterd()
  const address = volume.process(0)
  mkdirSync(`${address.path}/${SNAPSHOTS_DIRECTORY}`, { recursive: true })
  renameSync(`${volume.disk(0)}/spare`, `${address.path}/${SNAPSHOTS_DIRECTORY}/spare`)
  let files = 0
  const call: SnapshotBrick['call'] = async request => {
    const reply = await callBrick(env, address, { kind: 'snapshot', ...request })
    if (!reply.ok) throw new Error(reply.message ?? 'the brick does not reply')
    files = Math.max(files, reply.result.files)
    return reply.result
  }
  return async signal => {
    const [id, elapsed] = [randomUUID(), stopwatch()]
    const bricks = [{ name: address.path, set: 0, call }]
    const plan = { clock: systemClock, id, volumeId: id, recycle: true, drain: false, bricks }
    try {
      const { pauseMs } = await takeSnapshot({ ...plan, signal, hasQuorum: () => true })
      return { seconds: elapsed(), finished: true, files, note: `pause of ${pauseMs} ms` }
    } catch (error) {
      if (!signal.aborted) throw error
      return { seconds: elapsed(), finished: false, files }
    }
  }
}

const quota: Prepare = async volume => {
  await volume.command('volume quota gv0 enable')
  const address = volume.process(0)
  // With an empty `only`, the request leaves the limits alone.
  const request = {
    kind: 'quota-report',
    settings: { version: 1, sets: 1, scale: 1 },
    limits: [],
    only: [],
    measure: [gfidText(ROOT_GFID)],
    waitMs: 0,
    urgent: false,
  } as const
  return async timeUp => {
    const elapsed = stopwatch()
    await volume.command('volume quota gv0 limit-usage / 1TB')
    let files = 0
    const finished = await poll(timeUp, async () => {
      const reply = await callBrick(env, address, request)
      if (!reply.ok) throw new Error(reply.message ?? 'the brick does not reply')
      files = reply.result[0]?.usage.files ?? 0
      return reply.result[0]?.counting === false
    })
    assert(!finished || files >= volume.files, 'the scan has skipped files')
    return { seconds: elapsed(), finished, files }
  }
}

export const JOBS: readonly { name: string; type: VolumeType; prepare: Prepare }[] = [
  { name: 'list', type: 'replica 2', prepare: list('ls', ['-nRU', '--ignore=new-*']) },
  {
    name: 'find',
    type: 'replica 2',
    prepare: list('find', ['-ignore_readdir_race', '-name', 'file-*', '-printf', ' %s %f\n']),
  },
  { name: 'crash-replica', type: 'replica 2', prepare: restart(false) },
  { name: 'power-replica', type: 'replica 2', prepare: restart(true) },
  { name: 'crash-disperse', type: 'disperse 2+1', prepare: restart(false) },
  { name: 'power-disperse', type: 'disperse 2+1', prepare: restart(true) },
  { name: 'replace-replica', type: 'replica 2', prepare: replace },
  { name: 'replace-disperse', type: 'disperse 2+1', prepare: replace },
  { name: 'scrub', type: 'one brick', prepare: scrub },
  { name: 'snapshot', type: 'one brick', prepare: snapshot },
  { name: 'quota', type: 'one brick', prepare: quota },
]
