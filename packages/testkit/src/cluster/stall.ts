/** A client writes, creates and reads while a server stalls. Tests check the outcome, and a benchmark the waits. */

import { constants } from 'node:fs'
import { type FileHandle, open, writeFile } from 'node:fs/promises'
import { setTimeout as pause } from 'node:timers/promises'
import { dropCachedPages } from '@ashlar/sys'
import type { TestServer } from './test-pool.ts'
import { until } from './until.ts'

/** `mounted`: as `cable`, while the server changes the same file and directory through a mount of its own. */
export const STALLS = ['cable', 'disk', 'mounted'] as const
export type Stall = (typeof STALLS)[number]

const FILES = 12
const BLOCK = Buffer.alloc(4096, 'x')
const CALL_PAUSE_MS = 100
const PROGRESS_MS_MAX = 180_000

export interface StallOutcome {
  /** The longest write, create and read. */
  readonly seconds: readonly number[]
  readonly errors: readonly string[]
}

/** The client has the volume at /mnt. The fault lasts until each kind of call has completed `FILES` times. */
export async function workThroughStall(
  stall: Stall,
  volume: string,
  client: TestServer,
  victim: TestServer,
): Promise<StallOutcome> {
  const directory = (await client.sh('mktemp -d -p /mnt')).trim()
  await client.sh(
    `cd ${directory}; mkdir new; for n in $(seq ${FILES}); do head -c 256K /dev/zero > $n; done; sync *`,
  )
  const root = client.machine.path(directory)
  const log = await open(`${root}/log`, constants.O_WRONLY | constants.O_CREAT | constants.O_SYNC)
  const files = await Promise.all(Array.from({ length: FILES }, (_, n) => open(`${root}/${n + 1}`)))
  const loops = [
    () => log.write(BLOCK),
    (n: number) => writeFile(`${root}/new/${n}`, ''),
    (n: number) => readUncached(files[n % FILES] as FileHandle),
  ].map(call => ({ call, count: 0, seconds: 0 }))
  const errors: string[] = []
  const stop = new AbortController()
  const running = loops.map(async loop => {
    for (; !stop.signal.aborted; await pause(CALL_PAUSE_MS)) {
      const start = performance.now()
      await loop.call(loop.count).catch((error: Error) => errors.push(error.message))
      loop.count += 1
      loop.seconds = Math.max(loop.seconds, (performance.now() - start) / 1000)
    }
  })
  const progress = (): Promise<unknown> => {
    const goals = loops.map(loop => ({ loop, goal: loop.count + FILES }))
    return until('the calls go on', PROGRESS_MS_MAX, () =>
      goals.every(({ loop, goal }) => loop.count >= goal),
    )
  }
  try {
    if (stall === 'mounted') await victim.mount(volume)
    const rival =
      stall === 'mounted' &&
      victim.sh(rivalScript(directory)).catch((error: Error) => errors.push(error.message))
    await progress()
    await (stall === 'disk' ? victim.dataDisk.freeze() : victim.setConnected(false))
    try {
      await progress()
    } finally {
      await (stall === 'disk' ? victim.dataDisk.thaw() : victim.setConnected(true))
    }
    await progress()
    if (rival !== false) await Promise.all([victim.sh('touch /run/stop-rival'), rival])
  } finally {
    stop.abort()
    await Promise.all(running)
    await Promise.all([log, ...files].map(file => file.close()))
  }
  return { seconds: loops.map(loop => loop.seconds), errors }
}

function readUncached(file: FileHandle): Promise<unknown> {
  dropCachedPages(file.fd)
  return file.read(Buffer.alloc(BLOCK.length), 0, BLOCK.length, 128 * 1024)
}

/** Its own calls may fail, since it is the one that is cut off. */
function rivalScript(directory: string): string {
  return `(set +e; exec 3<> ${directory}/log
    until [ -e /run/stop-rival ]; do echo x >&3; true > ${directory}/new/own$RANDOM; done) 2> /dev/null || true
    rm /run/stop-rival; umount -l /mnt`
}
