/** Counts the lines of the product that seeds execute, with V8's block coverage of the compiled modules. */

import { readFileSync } from 'node:fs'
import type { Profiler } from 'node:inspector'
import { Session } from 'node:inspector/promises'
import { fileURLToPath } from 'node:url'

/** Below a package's `dist`. */
const AREAS = [
  'cluster/replicate',
  'cluster/disperse',
  'cluster/distribute',
  'cluster/stripe',
  'performance',
  'features/locks',
  'features/index',
  'storage/posix',
  'storage',
  'bridge',
]
/** Comments, imports and lone brackets. */
const NO_CODE = /^\s*(\/[/*]|\*|import |[\])};,]*$)/

interface FileCoverage {
  readonly url: string
  readonly lines: number
  readonly executed: number
  /** The functions that were never called. */
  readonly unreached: readonly string[]
}

/**
 * Call it before the product is imported, because V8 counts only in code that it compiles afterwards.
 * The function that it returns ends the measurement, and returns the lines of a report.
 */
export async function startCoverage(): Promise<() => Promise<string[]>> {
  const session = new Session()
  session.connect()
  await session.post('Profiler.enable')
  await session.post('Profiler.startPreciseCoverage', { callCount: true, detailed: true })
  return async () => {
    const { result } = await session.post('Profiler.takePreciseCoverage')
    session.disconnect()
    const isIn = (url: string, area: string): boolean => url.includes(`/dist/${area}/`)
    const files = result.filter(({ url }) => AREAS.some(area => isIn(url, area))).map(measure)
    const unreached = files
      .filter(file => file.unreached.length > 0)
      .map(file => `never called in ${file.url.split('/dist/')[1]}: ${file.unreached.join(' ')}`)
    const totals = AREAS.map(area => {
      const sum = (key: 'lines' | 'executed'): number =>
        files.reduce((total, file) => total + (isIn(file.url, area) ? file[key] : 0), 0)
      return `${area}: ${Math.round((100 * sum('executed')) / sum('lines'))}% of ${sum('lines')} lines`
    })
    return [...unreached.sort(), ...totals]
  }
}

function measure({ url, functions }: Profiler.ScriptCoverage): FileCoverage {
  const text = readFileSync(fileURLToPath(url), 'utf8')
  const ran = new Uint8Array(text.length)
  // An inner range follows the one that contains it.
  for (const { startOffset, endOffset, count } of functions.flatMap(({ ranges }) => ranges))
    ran.fill(Math.min(count, 1), startOffset, endOffset)
  const code = [...text.matchAll(/^.+$/gm)].filter(([line]) => !NO_CODE.test(line))
  return {
    url,
    lines: code.length,
    executed: code.filter(({ 0: line, index }) => ran[index + line.search(/\S/)] === 1).length,
    unreached: functions.flatMap(({ functionName, ranges }) =>
      functionName !== '' && ranges[0]?.count === 0 ? functionName : [],
    ),
  }
}
