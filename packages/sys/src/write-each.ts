/**
 * Many separate writes in one call on a thread. A hand-over to a thread costs some fifty times as much
 * as a small write, and writev(2) would merge the messages.
 *
 * io_submit(2) performs the writes synchronously and in order, on any file without O_DIRECT.
 */

import { assert } from '@ashlar/core'
import { addressOf, native, outcome, outcomeLater } from './ffi.ts'
import { writeAsync } from './io.ts'
import { SYS_IO_GETEVENTS, SYS_IO_SETUP, SYS_IO_SUBMIT } from './syscall-numbers.ts'

export const WRITE_EACH_MAX = 256

/** `struct iocb` and `struct io_event` (linux/aio_abi.h), little-endian. */
const IOCB = { size: 64, opcode: 16, fd: 20, buffer: 24, length: 32 } as const
const IO_EVENT = { size: 32, result: 16 } as const
const IOCB_CMD_PWRITE = 1
const POINTER_BYTES = 8

const setupCall = native('long syscall(long, long, void *)')
const submitCall = native('long syscall(long, uint64_t, long, void *)')
const eventsCall = native('long syscall(long, uint64_t, long, long, void *, void *)')

/** Contexts are reused, because destroying one blocks for an RCU grace period. */
const idleContexts: bigint[] = []
/** The buffers of running calls, which the kernel knows by address only. */
const pinned = new Set<readonly Buffer[]>()

/**
 * Writes each message with a write of its own, to a device or pipe. Resolves to the results, in order.
 * Where the kernel refuses asynchronous I/O, the messages are handed over one by one.
 */
export async function writeEachAsync(fd: number, messages: readonly Buffer[]): Promise<number[]> {
  assert(messages.length <= WRITE_EACH_MAX, 'a batch fits a context')
  const context = messages.length > 1 ? (idleContexts.pop() ?? createContext()) : undefined
  const results = context === undefined ? [] : await submit(context, fd, messages)
  if (context !== undefined) idleContexts.push(context)
  for (const message of messages.slice(results.length)) results.push(await writeAsync(fd, message))
  return results
}

function createContext(): bigint | undefined {
  const context = Buffer.alloc(POINTER_BYTES)
  const result = outcome(setupCall(SYS_IO_SETUP, WRITE_EACH_MAX, context))
  return result < 0 ? undefined : context.readBigUInt64LE()
}

/** Returns the results of the writes that the kernel has accepted. */
async function submit(context: bigint, fd: number, messages: readonly Buffer[]): Promise<number[]> {
  const data = Buffer.concat(messages)
  const blocks = Buffer.alloc(messages.length * IOCB.size)
  const pointers = Buffer.alloc(messages.length * POINTER_BYTES)
  const firstBlock = addressOf(blocks)
  let address = addressOf(data)
  for (const [index, { length }] of messages.entries()) {
    const at = index * IOCB.size
    blocks.writeUInt16LE(IOCB_CMD_PWRITE, at + IOCB.opcode)
    blocks.writeInt32LE(fd, at + IOCB.fd)
    blocks.writeBigUInt64LE(address, at + IOCB.buffer)
    blocks.writeUInt32LE(length, at + IOCB.length)
    pointers.writeBigUInt64LE(firstBlock + BigInt(at), index * POINTER_BYTES)
    address += BigInt(length)
  }
  const buffers = [data, blocks]
  pinned.add(buffers)
  const count = await outcomeLater(submitCall, SYS_IO_SUBMIT, context, messages.length, pointers)
  pinned.delete(buffers)
  if (count <= 0) return []
  const events = Buffer.alloc(count * IO_EVENT.size)
  const reaped = eventsCall(SYS_IO_GETEVENTS, context, 0, count, events, null)
  assert(reaped === count, 'the writes have completed in io_submit')
  return Array.from({ length: count }, (_, index) =>
    events.readInt32LE(index * IO_EVENT.size + IO_EVENT.result),
  )
}
