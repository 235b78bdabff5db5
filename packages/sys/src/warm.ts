/**
 * Prefetches attributes into the kernel's caches, so that a later synchronous call does not wait
 * for the disk. A libuv request per object costs as much as the read, so long scans send batches to
 * dedicated threads. Those are started only once they pay for their start, and no caller waits for it.
 */

import { Worker } from 'node:worker_threads'
import { forEachConcurrently } from '@ashlar/core'
import { native, outcomeLater } from './ffi.ts'
import { text } from './text.ts'

/** Number of concurrent disk reads. */
const THREADS = 2
/** Objects per message. Small, so that one request is spread over all threads. */
const BATCH = 16
/** Starting the threads takes about as much processor time as this many libuv requests. */
const REQUESTS_BEFORE_THREADS = 4000
/** Concurrent libuv requests of one call. They must leave threads for clients' reads and writes. */
const REQUESTS_MAX = 4

const llistCall = native('long llistxattr(str, void *, size_t)')

/** Next to this module in dist/ and in the bundle. Tests that run the source use the compiled worker. */
const WORKER = new URL(
  import.meta.url.endsWith('.ts') ? '../dist/warm-worker.js' : './warm-worker.js',
  import.meta.url,
)

let threads: readonly Thread[] | undefined
/** Counts messages, for round-robin over the threads. */
let sent = 0
let requests = 0

/** Prefetches the attributes and xattrs of `paths`, and returns how many exist. */
export async function warmAttributes(paths: readonly string[]): Promise<number> {
  if (requests >= REQUESTS_BEFORE_THREADS) threads ??= startThreads()
  const alive = threads?.filter(thread => thread.ready) ?? []
  if (alive.length === 0) return warmEach(paths)
  const found: Promise<number>[] = []
  for (let at = 0; at < paths.length; at += BATCH) {
    const thread = alive[sent++ % alive.length] as Thread
    found.push(thread.read(paths.slice(at, at + BATCH).map(text)))
  }
  return (await Promise.all(found)).reduce((sum, count) => sum + count, 0)
}

async function warmEach(paths: readonly string[]): Promise<number> {
  requests += paths.length
  let found = 0
  await forEachConcurrently(paths, REQUESTS_MAX, async path => {
    if ((await outcomeLater(llistCall, text(path), null, 0)) >= 0) found += 1
  })
  return found
}

function startThreads(): readonly Thread[] {
  const started: Thread[] = []
  try {
    while (started.length < THREADS) started.push(new Thread())
  } catch {
    // Continue with the threads that did start.
  }
  return started
}

class Thread {
  readonly #worker = new Worker(WORKER, {
    execArgv: [],
    resourceLimits: { maxOldGenerationSizeMb: 32, maxYoungGenerationSizeMb: 2 },
  })
  /** Callbacks of pending messages, in order. */
  readonly #waiting: ((found: number) => void)[] = []
  /** The thread has replied, and has not exited. */
  ready = false

  constructor() {
    this.#worker.on('message', (found: number) => {
      this.ready = true
      this.#waiting.shift()?.(found)
      // The worker keeps the process alive only while a message is pending.
      if (this.#waiting.length === 0) this.#worker.unref()
    })
    // Losing a thread costs only speed.
    this.#worker.on('error', () => this.#end())
    this.#worker.on('exit', () => this.#end())
    void this.read([])
  }

  read(paths: readonly (string | Buffer)[]): Promise<number> {
    this.#worker.postMessage(paths)
    return new Promise(resolve => {
      if (this.#waiting.length === 0) this.#worker.ref()
      this.#waiting.push(resolve)
    })
  }

  #end(): void {
    this.ready = false
    for (const go of this.#waiting.splice(0)) go(0)
  }
}
