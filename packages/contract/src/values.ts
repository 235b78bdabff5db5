/**
 * Sizes, counts, durations and dates as people type them, for the CLI, options and the console. It
 * imports no schema, so that the console can bundle it. Volfiles have the narrower grammar of core.
 */

/** The message names the text and the cause. */
export class ValueError extends Error {
  override name = 'ValueError'
}

/** The text has more than one reading. */
export class AmbiguousValueError extends ValueError {}

const SIZE_UNIT = /^(?:([KMGTP])(?:i?B)?|B|bytes?)$/i
const DURATION_UNITS: readonly (readonly [RegExp, seconds: number])[] = [
  [/^(s|secs?|seconds?)$/i, 1],
  [/^(m|mins?|minutes?)$/i, 60],
  [/^(h|hrs?|hours?)$/i, 3600],
  [/^(d|days?)$/i, 86_400],
  [/^(w|wks?|weeks?)$/i, 604_800],
]
/** Blanks may separate groups of three digits. */
const QUANTITY = /^((?:\d{1,3}(?:\s\d{3})+|\d+)(?:\.\d+)?|\.\d+)\s*([a-z]*)$/i
const DATE = /^(\d{4}-\d\d-\d\d)(?:[ T](\d\d:\d\d)(?:(:\d\d)(?:\.\d+)?)? ?(Z|UTC|[+-]\d\d:\d\d)?)?$/

export function isUnit(word: string): boolean {
  return SIZE_UNIT.test(word) || DURATION_UNITS.some(([pattern]) => pattern.test(word))
}

function ambiguous(text: string, cause: string): ValueError {
  return new AmbiguousValueError(`'${text}' is ambiguous: ${cause}`)
}

/** The amount is NaN if the text is no quantity. */
function quantityOf(text: string): { amount: number; unit: string } {
  if (/\d,\d/.test(text))
    throw ambiguous(text, 'a comma can mark decimals or thousands. Write 1.5 or 1500')
  if (/^[1-9]\d{0,2}\.\d{3}$/.test(text.trim()))
    throw ambiguous(text, 'this point can mark decimals or thousands. Write 1.5 or 1500')
  const [, digits, unit = ''] = QUANTITY.exec(text.trim()) ?? []
  return { amount: Number(digits?.replace(/\s/g, '')), unit }
}

/** Returns bytes. As in GlusterFS, units are powers of 1024 however they are spelled. */
export function readSize(text: string, defaultUnit = 'B'): number {
  const { amount, unit } = quantityOf(text)
  const match = SIZE_UNIT.exec(unit || defaultUnit)
  const bytes = Math.round(amount * 1024 ** 'BKMGTP'.indexOf(match?.[1]?.toUpperCase() ?? 'B'))
  // Zero often means that there is no limit.
  if (match !== null && Number.isSafeInteger(bytes) && (bytes > 0 || amount === 0)) return bytes
  throw new ValueError(`'${text}' is not a size below 8 PiB, such as 512MB or 1.5 GiB`)
}

/** For `1.500MB`, which is accepted as 1.5 MB although many people write thousands so. Otherwise undefined. */
export function readingWarning(text: string): string | undefined {
  const [, whole, fraction, unit = ''] =
    /^([1-9]\d{0,2})\.(\d{3})\s*([a-z]+)$/i.exec(text.trim()) ?? []
  if (!isUnit(unit)) return undefined
  const amount = Number(`${whole}.${fraction}`)
  return `'${text}' is read as ${amount} ${unit}. If the point marks thousands, write ${whole}${fraction}${unit}.`
}

export function readCount(text: string): number {
  const { amount, unit } = quantityOf(text)
  if (unit === '' && Number.isSafeInteger(amount)) return amount
  throw new ValueError(`'${text}' is not a whole number`)
}

/** Returns seconds. */
export function readDuration(text: string, defaultUnit = 's'): number {
  const { amount, unit } = quantityOf(text)
  if (/^(mo|months?|y|years?)$/i.test(unit))
    throw ambiguous(text, 'months and years differ in length. Write days, such as 30d')
  const [, length = Number.NaN] =
    DURATION_UNITS.find(([each]) => each.test(unit || defaultUnit)) ?? []
  // 1.1 × 3600 is not whole in floating point.
  const seconds = Number((amount * length).toPrecision(15))
  if (Number.isSafeInteger(seconds)) return seconds
  throw new ValueError(`'${text}' is not a duration in whole seconds, such as 90s, 15min or 7d`)
}

/** Returns seconds since 1970, which it also accepts. A date without a zone is in local time. */
export function readDate(text: string): number {
  const dashed = text.trim().replace(/^(19\d\d|2\d{3})(\d\d)(\d\d)$/, '$1-$2-$3')
  if (/^(20\d{10}|\d{13,})$/.test(dashed))
    throw ambiguous(text, 'it can be milliseconds, or a date with a time. Write 2030-01-31 18:00')
  if (/^\d+$/.test(dashed)) return Number(dashed)
  if (/^\d\d?[./-]\d\d?[./-]\d/.test(dashed))
    throw ambiguous(text, 'the day or the month can come first. Write 2030-01-31')
  const [, day, time = '00:00', second = ':00', zone = ''] = DATE.exec(dashed) ?? []
  if (day === undefined)
    throw new ValueError(`'${text}' is not a date, such as 2030-01-31 18:00:00`)
  const written = `${day}T${time}${second}`
  const date = new Date(written + zone.replace('UTC', 'Z'))
  // Date moves 30 February, and the hour that summer time skips, to a later time.
  const shown = new Date(
    zone === '' ? date.getTime() - date.getTimezoneOffset() * 60_000 : `${written}Z`,
  )
  if (Number.isNaN(date.getTime()) || !shown.toISOString().startsWith(written))
    throw new ValueError(`The date '${text}' does not exist`)
  return date.getTime() / 1000
}

/** For a caller with a message of its own: undefined for an invalid text. An ambiguous one still throws. */
export function readIfValid(read: (text: string) => number, text: string): number | undefined {
  try {
    return read(text)
  } catch (error) {
    if (error instanceof ValueError && !(error instanceof AmbiguousValueError)) return undefined
    throw error
  }
}

const BYTE_UNITS = ['B', 'KiB', 'MiB', 'GiB', 'TiB', 'PiB']

/** `1.5 GiB`, or a dash for an unknown size. */
export function sizeText(bytes: number | null | undefined): string {
  if (bytes === null || bytes === undefined) return '-'
  const power = Math.min(BYTE_UNITS.length - 1, Math.floor(Math.log2(Math.max(1, bytes)) / 10))
  return `${(bytes / 1024 ** power).toFixed(power === 0 ? 0 : 1)} ${BYTE_UNITS[power]}`
}
