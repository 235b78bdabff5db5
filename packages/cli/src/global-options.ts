/**
 * Global options, which may appear anywhere on the command line (cli/src/cli.c).
 */

import { readDuration } from '@ashlar/contract'

export interface GlobalOptions {
  readonly format: 'text' | 'xml' | 'json'
  /** Confirmation prompts are skipped, as if answered with yes. */
  readonly script: boolean
  /** Unix socket of glusterd's API; undefined: the default. */
  readonly socket: string | undefined
  /** The server whose volumes `volume info` and `volume list` show. */
  readonly remoteHost?: string
  /** Checks of bricks are skipped, as with `force`. */
  readonly ignoreWarnings: boolean
  /** The timeout for glusterd's reply. */
  readonly timeoutSeconds: number | undefined
  /** A command that starts a job waits for it, and exits with its result. */
  readonly wait?: boolean
  /** A brick is given up even if a heal needs it. */
  readonly acceptDataLoss?: boolean
}

/** Options that print something and exit without running a command. */
export type Immediate = 'help' | 'version' | 'logdir' | 'statedumpdir'

export interface Problem {
  readonly text: string
  /** The usage follows. */
  readonly usage: boolean
  /** Overrides the exit status, and sends the text to standard error. */
  readonly status?: number
}

export interface ParsedLine {
  readonly words: readonly string[]
  readonly options: GlobalOptions
  readonly immediate: Immediate | undefined
  /** An unknown option or an invalid value. */
  readonly problem: Problem | undefined
}

/** Options that are accepted for compatibility and ignored. */
const WITHOUT_EFFECT = new Set(['nolog', 'log-file', 'inet6', 'secure-mgmt'])

const LOG_LEVELS = new Set(['CRITICAL', 'ERROR', 'WARNING', 'INFO', 'DEBUG', 'TRACE', 'NONE'])
/** The exit status for an invalid timeout: −2, as in GlusterFS. */
const BAD_TIMEOUT = 254
/** Node's timers count at most 2^31 − 1 ms. */
const TIMEOUT_SECONDS_MAX = 2_147_483
/** A value such as `--wait=no` must not be dropped. */
const WITHOUT_VALUE = new Set([
  'xml',
  'json',
  'wait',
  'accept-data-loss',
  'wignore',
  'wignore-partition',
])

const IMMEDIATE: ReadonlyMap<string, Immediate> = new Map([
  ['help', 'help'],
  ['version', 'version'],
  ['print-logdir', 'logdir'],
  ['print-statedumpdir', 'statedumpdir'],
])

/** Splits a command line into arguments and options. */
export function parseLine(argv: readonly string[]): ParsedLine {
  const words: string[] = []
  const options = {
    format: 'text' as GlobalOptions['format'],
    script: false,
    socket: undefined as string | undefined,
    ignoreWarnings: false,
    timeoutSeconds: undefined as number | undefined,
  }
  let immediate: Immediate | undefined
  let problem: ParsedLine['problem']
  const verbatim = isGeoConfig(argv)
  let open = !verbatim
  for (const word of argv) {
    if (open && word === '-V') {
      immediate ??= 'version'
      continue
    }
    if (!open || !word.startsWith('--')) {
      words.push(word)
      continue
    }
    if (word === '--') {
      open = false
      continue
    }
    const [name, value] = splitOption(word)
    const known = IMMEDIATE.get(name)
    if (known !== undefined) immediate ??= known
    else problem ??= applyOption(options, name, value, word)
  }
  return { words, options, immediate, problem }
}

/** `volume geo-replication V URL config …` takes no options at all. */
function isGeoConfig(argv: readonly string[]): boolean {
  return argv[1]?.startsWith('geo') === true && argv[4]?.startsWith('co') === true
}

function splitOption(word: string): [string, string | undefined] {
  const at = word.indexOf('=')
  return at < 0 ? [word.slice(2), undefined] : [word.slice(2, at), word.slice(at + 1)]
}

function applyOption(
  options: { -readonly [K in keyof GlobalOptions]: GlobalOptions[K] },
  name: string,
  value: string | undefined,
  word: string,
): ParsedLine['problem'] {
  const unrecognized = { text: `unrecognized option ${word}`, usage: true }
  if (value !== undefined && WITHOUT_VALUE.has(name)) return unrecognized
  switch (name) {
    case 'xml':
      options.format = 'xml'
      return undefined
    case 'json':
      options.format = 'json'
      return undefined
    case 'mode':
      if (value !== 'script' && value !== 'interactive') break
      options.script = value === 'script'
      return undefined
    case 'glusterd-sock':
    case 'api-socket':
      if (value === undefined) break
      options.socket = value
      return undefined
    case 'wait':
      options.wait = true
      return undefined
    case 'accept-data-loss':
      options.acceptDataLoss = true
      return undefined
    case 'wignore':
    case 'wignore-partition':
      options.ignoreWarnings = true
      return undefined
    case 'timeout': {
      if (value === undefined) break
      const seconds = timeoutOf(value)
      if (!Number.isInteger(seconds) || seconds <= 0) {
        const text = 'timeout value should be a positive integer'
        return { text, usage: false, status: BAD_TIMEOUT }
      }
      if (seconds > TIMEOUT_SECONDS_MAX) {
        const text = `timeout value should be at most ${TIMEOUT_SECONDS_MAX} seconds`
        return { text, usage: false, status: BAD_TIMEOUT }
      }
      options.timeoutSeconds = seconds
      return undefined
    }
    case 'remote-host':
      if (value === undefined || value === '') break
      options.remoteHost = value
      return undefined
    case 'log-level':
      if (!LOG_LEVELS.has(value ?? '')) break
      return undefined
    default:
      if (WITHOUT_EFFECT.has(name)) return undefined
  }
  return unrecognized
}

/** A notation that only `Number` reads, such as `1e3`, stays valid. NaN for any other text. */
function timeoutOf(text: string): number {
  try {
    return readDuration(text)
  } catch {
    return Number(text)
  }
}
