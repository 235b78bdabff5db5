/** Looks into a pipe without taking anything out of it. Facts: tee(2). */

import { O } from './constants.ts'
import { close } from './entries.ts'
import { native } from './ffi.ts'
import { read } from './io.ts'

const pipeCall = native('int pipe2(void *, int)')
const teeCall = native('long tee(int, int, size_t, unsigned int)')
const SPLICE_F_NONBLOCK = 2

/** The first bytes that wait in the pipe. None if it is empty, or if `fd` is no pipe. */
export function peekPipe(fd: number, bytesMax: number): Buffer {
  const ends = new Int32Array(2)
  const bytes = Buffer.alloc(bytesMax)
  if (pipeCall(Buffer.from(ends.buffer), O.CLOEXEC) !== 0) return Buffer.alloc(0)
  const [output = -1, input = -1] = ends
  const count = teeCall(fd, input, bytesMax, SPLICE_F_NONBLOCK) > 0 ? read(output, bytes) : 0
  for (const end of ends) close(end)
  return bytes.subarray(0, Math.max(0, count))
}
