/**
 * The structured logger of every process, built on pino.
 *
 * Lines have GlusterFS's format (`[time] LEVEL [area] message {key=value}`) or are JSON.
 */

import { mkdirSync, openSync, writeSync } from 'node:fs'
import { dirname } from 'node:path'
import { Writable } from 'node:stream'
import { pino } from 'pino'
import { type Clock, systemClock } from './env.ts'

export type LogLevel = 'trace' | 'debug' | 'info' | 'warning' | 'error' | 'critical' | 'none'
export type LogFields = Readonly<Record<string, string | number | boolean | bigint | undefined>>

export interface Log {
  trace(message: string, fields?: LogFields): void
  debug(message: string, fields?: LogFields): void
  info(message: string, fields?: LogFields): void
  warning(message: string, fields?: LogFields): void
  error(message: string, fields?: LogFields): void
  critical(message: string, fields?: LogFields): void
  /** A logger whose lines carry `area`: a translator's or a connection's name. */
  child(area: string): Log
  setLevel(level: LogLevel): void
}

const PINO_LEVEL: Readonly<Record<LogLevel, string>> = {
  trace: 'trace',
  debug: 'debug',
  info: 'info',
  warning: 'warn',
  error: 'error',
  critical: 'fatal',
  none: 'silent',
}
/** The letter by which GlusterFS marks a level. */
const LETTER: Readonly<Record<number, string>> = {
  10: 'T',
  20: 'D',
  30: 'I',
  40: 'W',
  50: 'E',
  60: 'C',
}

/** Parses a GlusterFS level name (TRACE … NONE), ignoring case; undefined for anything else. */
export function parseLogLevel(word: string): LogLevel | undefined {
  const level = word.toLowerCase()
  return Object.hasOwn(PINO_LEVEL, level) ? (level as LogLevel) : undefined
}

interface Line {
  level: number
  time: number
  area: string
  msg: string
  [field: string]: unknown
}

function formatLine(json: string): string {
  const { level, time, area, msg, ...fields } = JSON.parse(json) as Line
  const stamp = new Date(time).toISOString().replace('T', ' ').replace('Z', '000 +0000')
  const rest = Object.entries(fields)
    .map(([key, value]) => `{${key}=${oneLine(value)}}`)
    .join(', ')
  return `[${stamp}] ${LETTER[level] ?? '?'} [${area}] ${msg}${rest === '' ? '' : ` ${rest}`}\n`
}

export interface LogOptions {
  readonly area: string
  readonly level: LogLevel
  /** File to append to; '-' or absent: standard error. */
  readonly file?: string | undefined
  /** Receives the lines instead of `file`. */
  readonly sink?: Sink
  readonly json?: boolean
  /** Absent: the system's. */
  readonly clock?: Clock
}

/** Rate limit per message and minute. Remote peers can trigger some messages and fill the disk. */
const REPEATS_MAX = 100
const REPEATS_MS = 60_000
const LEFT_OUT = 'left out for a minute'

/** Rate limiter. Suppressed lines are counted, and the count is logged with the next line. */
class RateLimiter {
  readonly #clock: Clock
  readonly #counts = new Map<string, { since: number; count: number }>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Returns the fields to log, with the number of suppressed lines, or undefined to suppress. */
  pass(message: string, fields: LogFields | undefined): LogFields | undefined {
    const now = this.#clock.monotonic()
    const before = this.#counts.get(message)
    if (before !== undefined && now - before.since < REPEATS_MS) {
      before.count += 1
      if (before.count > REPEATS_MAX) return undefined
      return before.count < REPEATS_MAX ? (fields ?? {}) : { ...fields, further: LEFT_OUT }
    }
    this.#counts.set(message, { since: now, count: 1 })
    const omitted = before === undefined ? 0 : before.count - REPEATS_MAX
    return omitted > 0 ? { ...fields, omitted } : (fields ?? {})
  }
}

export interface Sink {
  write(text: string): unknown
}

/** Writes synchronously, so that the last line before an exit is not lost. */
function fileSink(fd: number): Sink {
  return {
    write(text) {
      try {
        writeSync(fd, text)
      } catch {
        // A full disk must not end the process; the line is lost.
      }
    },
  }
}

/** Opens a log, creating the directory of `file` if needed. Throws if that fails. */
export function openLog(options: LogOptions): Log {
  let sink: Sink = options.sink ?? process.stderr
  if (options.sink === undefined && options.file !== undefined && options.file !== '-') {
    mkdirSync(dirname(options.file), { recursive: true })
    sink = fileSink(openSync(options.file, 'a'))
  }
  const output =
    options.json === true
      ? sink
      : new Writable({
          decodeStrings: false,
          write(chunk: string, _encoding, done) {
            sink.write(formatLine(String(chunk)))
            done()
          },
        })
  const base = pino({ level: PINO_LEVEL[options.level], base: null }, output)
  const all = new Set<pino.Logger>()
  return wrap(base, options.area, all, new RateLimiter(options.clock ?? systemClock))
}

function wrap(logger: pino.Logger, area: string, all: Set<pino.Logger>, limiter: RateLimiter): Log {
  const own = logger.child({ area })
  all.add(own)
  const rateLimited = (level: 'info' | 'warn', message: string, fields?: LogFields): void => {
    if (!own.isLevelEnabled(level)) return
    const passed = limiter.pass(message, fields)
    if (passed !== undefined) own[level](passed, message)
  }
  return {
    trace: (message, fields) => own.trace(fields ?? {}, message),
    debug: (message, fields) => own.debug(fields ?? {}, message),
    info: (message, fields) => rateLimited('info', message, fields),
    warning: (message, fields) => rateLimited('warn', message, fields),
    error: (message, fields) => own.error(fields ?? {}, message),
    critical: (message, fields) => own.fatal(fields ?? {}, message),
    child: name => wrap(logger, name, all, limiter),
    setLevel: level => {
      for (const each of all) each.level = PINO_LEVEL[level]
    },
  }
}

/** A log that keeps nothing: for tests and short-lived library users. */
export const silentLog: Log = {
  trace: () => {},
  debug: () => {},
  info: () => {},
  warning: () => {},
  error: () => {},
  critical: () => {},
  child: () => silentLog,
  setLevel: () => {},
}

/** Escapes control characters: a file name with a line break would forge a log line. */
function oneLine(value: unknown): string {
  return String(value).replace(/\p{Cc}/gu, character => {
    const escaped = JSON.stringify(character).slice(1, -1)
    return escaped === character ? `\\x${character.charCodeAt(0).toString(16)}` : escaped
  })
}
