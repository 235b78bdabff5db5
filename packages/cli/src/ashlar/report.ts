/** `ashlar report`: one archive with what a bug report needs from every server, without credentials. */

import { writeFileSync } from 'node:fs'
import { hostname } from 'node:os'
import { resolve } from 'node:path'
import { pipeline } from 'node:stream/promises'
import { parseArgs } from 'node:util'
import { gzipSync } from 'node:zlib'
import {
  printable,
  readingWarning,
  readSize,
  REPORT_PART_BYTES_MAX,
  type ReportPart,
  sizeText,
} from '@ashlar/contract'
import { systemClock, VERSION } from '@ashlar/core'
import { machineReportPart, type Settings } from '@ashlar/glusterd'
import { packTar } from 'modern-tar'
import { apiClient } from '../api-client.ts'
import { configure } from '../glusterd-flags.ts'
import type { Terminal } from '../terminal.ts'

const BYTES_MIN = 1024 ** 2
const BYTES_MAX = 512 * 1024 ** 2
const LIST_MS_MAX = 20_000
/** Bounds the memory of the glusterd that relays the parts. */
const PARALLEL_PARTS = 4

export const REPORT_USAGE = `Usage: ashlar report [--output FILE] [--max-size SIZE]
Writes a .tar.gz for a bug report: versions, health, the pool's definition, and the doctor's findings,
statedumps and recent logs of every server. Keys, tokens and passwords are masked.
SIZE limits the files before compression. The default is 64MB. The FILE - is standard output.`

/** A directory of the archive, or why it is missing. */
interface Collected {
  readonly directory: string
  readonly part?: ReportPart
  readonly failure?: string
}

/** Resolves with the exit status: 0 if the archive is written, even without some servers; 2 for bad arguments. */
export async function runReport(args: readonly string[], terminal: Terminal): Promise<number> {
  const now = new Date(systemClock.wall().sec * 1000)
  const name = `ashlar-report-${now.toISOString().slice(0, 19).replace(/[-:]/g, '')}Z`
  let file: string
  let bytesMax: number
  try {
    const options = { output: { type: 'string' }, 'max-size': { type: 'string' } } as const
    const { values } = parseArgs({ args: [...args], options })
    file = values.output === '-' ? '-' : resolve(values.output ?? `${name}.tar.gz`)
    if (file === '-' && terminal.interactive === true)
      throw new Error('standard output is a terminal. Redirect it, or name a file')
    bytesMax = readSize(values['max-size'] ?? '64MB')
    const warning = readingWarning(values['max-size'] ?? '')
    if (warning !== undefined) terminal.err(`Warning: ${warning}`)
    if (bytesMax < BYTES_MIN || bytesMax > BYTES_MAX)
      throw new Error(`--max-size must be from 1MB to 512MB, not ${values['max-size']}`)
  } catch (error) {
    terminal.err(`ashlar report: ${(error as Error).message}\n${REPORT_USAGE}`)
    return 2
  }
  const collected = await collect(settingsOf(), bytesMax)
  const gaps = collected.flatMap(({ directory, failure }) =>
    failure === undefined ? [] : printable(`Not reached: ${directory}: ${failure}`),
  )
  const notes = collected.flatMap(({ directory, part }) =>
    (part?.notes ?? []).map(note => printable(`${directory}/${note}`)),
  )
  const summary = [
    `Report of Ashlar ${VERSION}, written on ${hostname()} at ${now.toISOString()}.`,
    ...gaps,
    ...notes,
  ]
  const files = [
    { name: 'README.txt', text: `${summary.join('\n')}\n` },
    ...collected.flatMap(({ directory, part }) =>
      (part?.files ?? []).map(each => ({ ...each, name: `${directory}/${each.name}` })),
    ),
  ]
  const archive = await pack(name, files, now)
  try {
    if (file === '-') await pipeline([archive], process.stdout)
    else writeFileSync(file, archive, { mode: 0o600, flag: 'wx' })
  } catch (error) {
    terminal.err(`ashlar report: ${(error as Error).message}`)
    return 1
  }
  for (const gap of gaps) terminal.err(gap)
  const stream = file === '-' ? 'err' : 'out'
  terminal[stream](`Wrote ${file === '-' ? 'the report' : file} (${sizeText(archive.length)}).`)
  terminal[stream](
    'It names hosts, volumes and files of your users. Read it before you pass it on.',
  )
  return 0
}

/** A broken glusterd.vol is a reason for a report. The doctor names its fault. */
function settingsOf(): Settings {
  try {
    return configure({}, process.env).settings
  } catch {
    return configure({}, process.env, new Map()).settings
  }
}

async function collect(settings: Settings, total: number): Promise<Collected[]> {
  const shareOf = (parts: number): number =>
    Math.min(REPORT_PART_BYTES_MAX, Math.floor(total / parts))
  let servers: { id?: string; directory: string }[]
  try {
    const query = { limit: 1000 }
    const { items } = await apiClient(settings.apiSocket, LIST_MS_MAX).call(
      'listInventoryServers',
      { query },
    )
    servers = items.map(({ id, hostname: host }) => ({ id, directory: `servers/${host}` }))
  } catch (error) {
    const part = await machineReportPart(settings, systemClock, shareOf(1))
    const failure = `glusterd does not reply, so the report has only this machine: ${(error as Error).message}`
    return [
      { directory: 'pool', failure },
      { directory: `servers/${hostname()}`, part },
    ]
  }
  const api = apiClient(settings.apiSocket)
  const wanted: typeof servers = [{ directory: 'pool' }, ...servers]
  const collected: Collected[] = []
  const queue = wanted.entries()
  const worker = async (): Promise<void> => {
    for (const [n, { id: server, directory }] of queue) {
      collected[n] = await api
        .call('collectReportPart', { body: { server, bytesMax: shareOf(wanted.length) } })
        .then(
          part => ({ directory, part }),
          (error: Error) => ({ directory, failure: error.message }),
        )
    }
  }
  await Promise.all(Array.from({ length: PARALLEL_PARTS }, worker))
  return collected
}

async function pack(root: string, files: ReportPart['files'], mtime: Date): Promise<Buffer> {
  const entries = files.map(({ name, text }) => {
    const body = Buffer.from(text)
    // The names come from other servers, and must stay inside the root when they are unpacked.
    const parts = name.split('/').map(part => printable(part).replace(/^\.{0,2}$/, '_'))
    return {
      header: { name: [root, ...parts].join('/'), size: body.length, mode: 0o600, mtime },
      body,
    }
  })
  return gzipSync(await packTar(entries))
}
