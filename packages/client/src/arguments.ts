/**
 * Validation of arguments, with the error classes and codes of node:fs. Methods validate everything
 * before their first fop, so that a bad argument changes nothing.
 */

import { inspect } from 'node:util'

const INT32_MAX = 2 ** 31 - 1
export const UINT32_MAX = 2 ** 32 - 1

export function invalidType(name: string, expected: string, value: unknown): TypeError {
  const message = `The "${name}" argument must be ${expected}. Received ${shown(value)}`
  return Object.assign(new TypeError(message), { code: 'ERR_INVALID_ARG_TYPE' })
}

export function invalidValue(name: string, reason: string, value: unknown): TypeError {
  const message = `The argument '${name}' ${reason}. Received ${shown(value)}`
  return Object.assign(new TypeError(message), { code: 'ERR_INVALID_ARG_VALUE' })
}

export function outOfRange(name: string, range: string, value: unknown): RangeError {
  const message = `The value of "${name}" is out of range. It must be ${range}. Received ${shown(value)}`
  return Object.assign(new RangeError(message), { code: 'ERR_OUT_OF_RANGE' })
}

function shown(value: unknown): string {
  return inspect(value, { depth: 0, maxArrayLength: 8, maxStringLength: 128 })
}

export function integer(
  name: string,
  value: unknown,
  min = Number.MIN_SAFE_INTEGER,
  max = Number.MAX_SAFE_INTEGER,
): number {
  if (typeof value !== 'number') throw invalidType(name, 'of type number', value)
  if (!Number.isInteger(value)) throw outOfRange(name, 'an integer', value)
  if (value < min || value > max) throw outOfRange(name, `>= ${min} && <= ${max}`, value)
  return value
}

export function int32(name: string, value: unknown): number {
  return integer(name, value, -INT32_MAX - 1, INT32_MAX)
}

export function boolean(name: string, value: unknown): boolean {
  if (typeof value !== 'boolean') throw invalidType(name, 'of type boolean', value)
  return value
}

export function object(name: string, value: unknown): void {
  if (typeof value !== 'object' || value === null || Array.isArray(value))
    throw invalidType(name, 'of type object', value)
}

/** A mode is a number or an octal string. */
export function modeOf(mode: unknown, otherwise?: number): number {
  const given = mode ?? otherwise
  if (typeof given !== 'string') return integer('mode', given, 0, UINT32_MAX) & 0o7777
  if (!/^[0-7]+$/.test(given))
    throw invalidValue('mode', 'must be a 32-bit unsigned integer or an octal string', given)
  return modeOf(Number.parseInt(given, 8))
}

/** The mode of `access` and `copyFile`: three bits. */
export function modeBits(mode: unknown): number {
  if (mode === undefined || mode === null) return 0
  if (typeof mode !== 'number') throw invalidType('mode', 'of type number', mode)
  return integer('mode', Math.trunc(mode), 0, 7)
}

/** The length of a truncation. A negative one counts as 0. */
export function lengthOf(length: unknown): number {
  return Math.max(0, integer('len', length))
}

/**
 * A file position; undefined for the handle's own. node:fs takes anything that is not a safe,
 * non-negative integer for the latter.
 */
export function positionOf(position: unknown): number | undefined {
  return Number.isSafeInteger(position) && (position as number) >= 0
    ? (position as number)
    : undefined
}

/** The position of a read may also be a bigint. */
export function readPositionOf(position: unknown): number | undefined {
  if (typeof position !== 'bigint') return positionOf(position)
  return positionOf(integer('position', Number(position), -1))
}

export function views(buffers: unknown): void {
  if (!Array.isArray(buffers) || !buffers.every(each => ArrayBuffer.isView(each)))
    throw invalidType('buffers', 'an ArrayBufferView[]', buffers)
}

interface CommonOptions {
  readonly encoding?: BufferEncoding | 'buffer' | null | undefined
  readonly signal?: AbortSignal | undefined
}

/** Options given as an encoding or as an object. Inherited properties count, as in node:fs. */
export function optionsOf<T extends object>(
  options: T | string | null | undefined,
): Partial<T> & CommonOptions {
  const copy: Record<string, unknown> = {}
  if (typeof options === 'string') copy['encoding'] = options
  else if (typeof options === 'object') for (const key in options) copy[key] = options[key]
  else if (options !== undefined && typeof options !== 'function')
    throw invalidType('options', 'of type string or object', options)
  const { encoding, signal } = copy
  if (!encoding) copy['encoding'] = undefined
  else if (encoding !== 'buffer' && !Buffer.isEncoding(encoding as string))
    throw invalidValue('encoding', 'is invalid encoding', encoding)
  abortSignal(signal)
  return copy as Partial<T> & CommonOptions
}

function abortSignal(signal: unknown): void {
  const isSignal = typeof signal === 'object' && signal !== null && 'aborted' in signal
  if (signal !== undefined && !isSignal)
    throw invalidType('options.signal', 'an instance of AbortSignal', signal)
}

/** The `signal` of options that can only be an object. */
export function signalOf(
  options: { readonly signal?: AbortSignal | undefined } = {},
): AbortSignal | undefined {
  object('options', options)
  abortSignal(options.signal)
  return options.signal
}
