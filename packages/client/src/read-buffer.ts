/** The option `buffer` of `readFile`: the caller's memory for the content. */

import { invalidType, invalidValue } from './arguments.ts'

/** A function gets the size of the file. */
export type ReadBuffer = ArrayBufferView | ((size: number) => ArrayBufferView)

export interface ReadFileOptions {
  readonly buffer?: ReadBuffer | undefined
  readonly signal?: AbortSignal | undefined
}

export function checkReadBuffer(given: unknown): void {
  if (given !== undefined && typeof given !== 'function' && !ArrayBuffer.isView(given))
    throw invalidType('options.buffer', 'an ArrayBufferView or a function', given)
}

/** Throws unless the memory holds a file of `size` bytes. */
export function readBufferFor(given: ReadBuffer, size: number): Buffer {
  const view = typeof given === 'function' ? given(size) : given
  if (!ArrayBuffer.isView(view)) throw invalidType('options.buffer()', 'an ArrayBufferView', view)
  if (view.byteLength < size) throw tooSmall(view)
  return Buffer.from(view.buffer, view.byteOffset, view.byteLength)
}

export function tooSmall({ byteLength }: ArrayBufferView): TypeError {
  return invalidValue('options.buffer.byteLength', 'is smaller than the file', byteLength)
}
