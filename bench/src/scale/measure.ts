/** Runs a job beside a client in the large directory, and samples the volume's processes. */

import { randomInt } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { readFile, unlink, writeFile } from 'node:fs/promises'
import { setTimeout as delay } from 'node:timers/promises'
import { CONTENT, LARGE_SHARE } from './fill.ts'
import type { FilledVolume } from './volume.ts'

const CLIENT_PAUSE_MS = 100
const SAMPLE_MS = 500
/** USER_HZ. */
const TICKS_PER_S = 100

export interface Measurement<R> {
  readonly result: R
  /** Of all processes of the volume, so it includes the client's work. */
  readonly processorSeconds: number
  /** The largest peak of resident memory of any process, and the same after half of the time. */
  readonly peak: Peak
  readonly halfwayPeak: Peak
  readonly longestWaitMs: number
}

interface Peak {
  readonly mebibytes: number
  readonly program: string
}

/** Creates, reads and deletes files. Resolves with the slowest of these steps, in ms. */
async function work({ mount, files }: FilledVolume, stopped: AbortSignal): Promise<number> {
  const directory = `${mount.path}/large`
  let longest = 0
  const timed = async (step: Promise<unknown>): Promise<void> => {
    const start = performance.now()
    await step
    longest = Math.max(longest, performance.now() - start)
  }
  for (let n = 0; !stopped.aborted; n++) {
    await timed(writeFile(`${directory}/new-${n}`, CONTENT))
    await timed(readFile(`${directory}/file-${randomInt(files / LARGE_SHARE)}`))
    if (n > 0) await timed(unlink(`${directory}/new-${n - 1}`))
    await delay(CLIENT_PAUSE_MS)
  }
  return longest
}

/** Undefined if the process has exited. */
function usageOf(pid: number): (Peak & { readonly ticks: number }) | undefined {
  try {
    const [, name = '', ...fields] = readFileSync(`/proc/${pid}/stat`, 'utf8').split(' ')
    const peak = /VmHWM:\s+(\d+)/.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1]
    return {
      program: name.slice(1, -1),
      mebibytes: Math.round(Number(peak ?? 0) / 1024),
      ticks: Number(fields[11]) + Number(fields[12]),
    }
  } catch {
    return undefined
  }
}

export async function measure<R>(
  volume: FilledVolume,
  job: () => Promise<R>,
): Promise<Measurement<R>> {
  const ticks = new Map<number, number>()
  const peaks: Peak[] = []
  let peak: Peak = { mebibytes: 0, program: '' }
  const sample = (): number => {
    for (const pid of volume.cluster.processes()) {
      const usage = usageOf(pid)
      if (usage === undefined) continue
      ticks.set(pid, usage.ticks)
      if (usage.mebibytes > peak.mebibytes) peak = usage
    }
    peaks.push(peak)
    return [...ticks.values()].reduce((sum, each) => sum + each, 0) / TICKS_PER_S
  }
  const before = sample()
  const timer = setInterval(sample, SAMPLE_MS)
  const stop = new AbortController()
  const [result, longestWaitMs] = await Promise.all([
    job().finally(() => stop.abort()),
    work(volume, stop.signal),
  ]).finally(() => clearInterval(timer))
  const processorSeconds = sample() - before
  return {
    result,
    processorSeconds,
    peak,
    halfwayPeak: peaks[peaks.length >> 1] ?? peak,
    longestWaitMs,
  }
}
