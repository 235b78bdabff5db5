/** The logger of every process. Lines have GlusterFS's format: `[time] L [area] message {key=value}`. */

import { mkdirSync, openSync, writeSync } from 'node:fs'
import { dirname } from 'node:path'
import { type Clock, systemClock } from './env.ts'

/** By rising severity. GlusterFS marks a line with the first letter of its level. */
const LEVELS = ['trace', 'debug', 'info', 'warning', 'error', 'critical', 'none'] as const

export type LogLevel = (typeof LEVELS)[number]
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

/** Parses a GlusterFS level name (TRACE … NONE), ignoring case; undefined for anything else. */
export function parseLogLevel(word: string): LogLevel | undefined {
  return LEVELS.find(level => level === word.toLowerCase())
}

function formatLine(level: LogLevel, area: string, message: string, fields: LogFields): string {
  const { sec, nsec } = systemClock.wall()
  const time = new Date(sec * 1000 + nsec / 1e6)
  const stamp = time.toISOString().replace('T', ' ').replace('Z', '000 +0000')
  const values = Object.entries(fields)
    .filter(([, value]) => value !== undefined)
    .map(([key, value]) => ` {${key}=${oneLine(value)}}`)
  return `[${stamp}] ${level.charAt(0).toUpperCase()} [${area}] ${message}${values.join(',')}\n`
}

export interface LogOptions {
  readonly area: string
  readonly level: LogLevel
  /** File to append to; '-' or absent: standard error. */
  readonly file?: string | undefined
  /** Receives the lines instead of `file`. */
  readonly sink?: Sink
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
  pass(message: string, fields: LogFields): LogFields | undefined {
    const now = this.#clock.monotonic()
    const before = this.#counts.get(message)
    if (before !== undefined && now - before.since < REPEATS_MS) {
      before.count += 1
      if (before.count > REPEATS_MAX) return undefined
      return before.count < REPEATS_MAX ? fields : { ...fields, further: LEFT_OUT }
    }
    this.#counts.set(message, { since: now, count: 1 })
    const omitted = before === undefined ? 0 : before.count - REPEATS_MAX
    return omitted > 0 ? { ...fields, omitted } : fields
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
  const limiter = new RateLimiter(options.clock ?? systemClock)
  let threshold = LEVELS.indexOf(options.level)
  const writer = (area: string, level: LogLevel): Log['info'] => {
    const severity = LEVELS.indexOf(level)
    const isLimited = level === 'info' || level === 'warning'
    return (message, fields) => {
      if (severity < threshold) return
      const passed = isLimited ? limiter.pass(message, fields ?? {}) : (fields ?? {})
      if (passed !== undefined) sink.write(formatLine(level, area, message, passed))
    }
  }
  const child = (area: string): Log => ({
    trace: writer(area, 'trace'),
    debug: writer(area, 'debug'),
    info: writer(area, 'info'),
    warning: writer(area, 'warning'),
    error: writer(area, 'error'),
    critical: writer(area, 'critical'),
    child,
    setLevel: level => {
      threshold = LEVELS.indexOf(level)
    },
  })
  return child(options.area)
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
