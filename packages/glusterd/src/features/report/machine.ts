/** The sources of a report that need no running glusterd: versions, the doctor's findings and logs. */

import { execFile } from 'node:child_process'
import { lstat, readdir, readFile } from 'node:fs/promises'
import { arch, availableParallelism, release, totalmem } from 'node:os'
import { dirname, join } from 'node:path'
import type { ReportPart } from '@ashlar/contract'
import { type Clock, VERSION } from '@ashlar/core'
import { installedBuild, RUNNING_BUILD } from '@ashlar/host'
import { tailOf } from '../../system/file-tail.ts'
import type { Settings } from '../../system/settings.ts'
import { buildPart, jsonSource, type Source } from './part.ts'
import { Redaction } from './redaction.ts'

const DOCTOR_MS_MAX = 60_000
const LOG_AGE_SECONDS_MAX = 7 * 86_400
/** The most recently written. */
const LOGS_MAX = 200

/** For a machine whose glusterd does not reply. */
export async function machinePart(
  settings: Settings,
  clock: Clock,
  bytesMax: number,
): Promise<ReportPart> {
  return buildPart(await machineSources(settings, clock), bytesMax, new Redaction())
}

/** `moved`: logs outside of the log directory, by their names in the report. */
export async function machineSources(
  settings: Settings,
  clock: Clock,
  moved: ReadonlyMap<string, string> = new Map(),
): Promise<Source[]> {
  return [
    jsonSource('versions.json', versions),
    { name: 'doctor.txt', read: () => runDoctor(settings) },
    ...(await logSources(settings.logDirectory, clock, moved).catch((error: Error) => [
      { name: 'logs', read: () => Promise.reject(error) },
    ])),
  ]
}

async function versions(): Promise<object> {
  const system = await readFile('/etc/os-release', 'utf8').catch(() => '')
  return {
    ashlar: VERSION,
    runningBuild: RUNNING_BUILD,
    installedBuild: installedBuild(),
    node: process.version,
    system: /^PRETTY_NAME="?([^"\n]*)/m.exec(system)?.[1] ?? null,
    kernel: release(),
    architecture: arch(),
    cores: availableParallelism(),
    memoryBytes: totalmem(),
  }
}

function runDoctor(settings: Settings): Promise<string> {
  const env = {
    ...process.env,
    ASHLAR_WORKDIR: settings.workDirectory,
    ASHLAR_RUNDIR: settings.runDirectory,
    ASHLAR_LOGDIR: settings.logDirectory,
    ASHLAR_API_SOCKET: settings.apiSocket,
    ASHLAR_PORT: String(settings.port),
  }
  const program = join(dirname(settings.clientProgram), 'ashlar')
  const options = { env, timeout: DOCTOR_MS_MAX, killSignal: 'SIGKILL' } as const
  return new Promise((resolve, reject) => {
    // It exits with 1 if a check has failed.
    execFile(program, ['doctor'], options, (error, findings) =>
      findings === '' ? reject(error ?? new Error('it has printed nothing')) : resolve(findings),
    )
  })
}

/** Takes only regular files named `*.log`, so that a link cannot bring a key into the report. */
async function logSources(
  directory: string,
  clock: Clock,
  moved: ReadonlyMap<string, string>,
): Promise<Source[]> {
  const names = await readdir(directory, { recursive: true })
  const paths = [...names.map(name => [name, join(directory, name)] as const), ...moved]
  const logs = await Promise.all(
    paths
      .filter(([, path]) => path.endsWith('.log'))
      .map(async ([name, path]) => {
        // It may have been rotated meanwhile.
        const stats = await lstat(path).catch(() => undefined)
        const oldest = (clock.wall().sec - LOG_AGE_SECONDS_MAX) * 1000
        return stats?.isFile() === true && stats.mtimeMs > oldest ? { name, path, stats } : []
      }),
  )
  return logs
    .flat()
    .sort((a, b) => b.stats.mtimeMs - a.stats.mtimeMs)
    .slice(0, LOGS_MAX)
    .map(({ name, path, stats }) => ({
      name: `logs/${name}`,
      keep: 'end',
      bytes: stats.size,
      read: bytesMax => tailOf(path, bytesMax),
    }))
}
