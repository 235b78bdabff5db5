/**
 * The foreign function interface: the only file that imports koffi.
 *
 * A system call is declared by its C prototype and returns ≥ 0 or −errno, as the kernel does. A
 * failed call never throws. Numbers beyond 2^53 are returned as bigint.
 */

import koffi from 'koffi'

/** What a C parameter takes: integers, texts, memory. */
export type Argument = number | bigint | string | Buffer | null

/** A bound C function. The count of arguments is the prototype's; koffi checks it. */
export interface Native {
  (...values: readonly Argument[]): number
  async(...values: readonly unknown[]): void
}

/** Maximum number of concurrent calls on worker threads: koffi's limit on preallocated pools. */
const ASYNC_CALLS_MAX = 32
/** Stack and heap size of each pool, enough for a system call and a path. */
const ASYNC_BYTES = 64 * 1024
try {
  koffi.config({
    resident_async_pools: ASYNC_CALLS_MAX,
    async_stack_size: ASYNC_BYTES,
    async_heap_size: ASYNC_BYTES,
  })
} catch {
  // The program that imports the library has used koffi already. Its settings are only slower.
}
const libc = koffi.load(null)

/** Binds a function of the C library by its prototype. Throws when the library has none. */
export function native(prototype: string): Native {
  return libc.func(prototype) as unknown as Native
}

/** Like `native`, for calls that old C libraries or musl lack: undefined there. */
export function nativeIfPresent(prototype: string): Native | undefined {
  try {
    return native(prototype)
  } catch {
    return undefined
  }
}

/**
 * Binds a function without arguments that returns a struct of size_t members, given in order.
 * Undefined if the C library lacks it.
 */
export function nativeSizes<K extends string>(
  name: string,
  members: readonly K[],
): (() => Readonly<Record<K, number | bigint>>) | undefined {
  const struct = koffi.struct(Object.fromEntries(members.map(member => [member, 'size_t'])))
  try {
    return libc.func(name, struct, []) as unknown as () => Record<K, number | bigint>
  } catch {
    return undefined
  }
}

/** Converts a negative C result to −errno. Call it before any other call can overwrite errno. */
export function outcome(result: number): number {
  return result < 0 ? -koffi.errno() : result
}

/** Arguments of running calls, referenced so that their buffers are not collected. */
const running = new Set<readonly Argument[]>()
/** Calls queued behind the concurrency limit. */
const waiting: (() => void)[] = []

/**
 * Runs a blocking call on a worker thread. Its buffers must stay unchanged until it is done. Calls
 * beyond `ASYNC_CALLS_MAX` are queued here: koffi would map and unmap memory for each, which costs
 * more than most calls, and there are fewer threads than that anyway.
 */
export function outcomeLater(call: Native, ...values: readonly Argument[]): Promise<number> {
  return new Promise((resolve, reject) => {
    const begin = (): void => {
      running.add(values)
      call.async(...values, (error: unknown, result: number) => {
        running.delete(values)
        if (error === null) resolve(outcome(result))
        else reject(error instanceof Error ? error : new Error('a native call failed to start'))
        waiting.shift()?.()
      })
    }
    if (running.size < ASYNC_CALLS_MAX) begin()
    else waiting.push(begin)
  })
}

/** The address of a buffer's first byte. The caller keeps the buffer alive while it is used. */
export function addressOf(buffer: Uint8Array): bigint {
  return koffi.address(buffer) as bigint
}

/** Native memory as a buffer, without a copy. It must stay mapped while the buffer is used. */
export function memoryAt(address: bigint, bytes: number): Buffer {
  return Buffer.from(koffi.view(address, bytes))
}
