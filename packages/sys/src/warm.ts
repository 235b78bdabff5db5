/**
 * Prefetches attributes into the kernel's caches, so that a later synchronous call does not wait
 * for the disk. It sends batches to dedicated threads: a libuv request per object would cost as
 * much as the read.
 */

import { Worker } from 'node:worker_threads'
import { text } from './text.ts'

/** Number of concurrent disk reads. */
const THREADS = 2
/** Objects per message. Small, so that one request is spread over all threads. */
const BATCH = 16

/** Next to this module in dist/ and in the bundle. Tests that run the source use the compiled worker. */
const WORKER = new URL(
  import.meta.url.endsWith('.ts') ? '../dist/warm-worker.js' : './warm-worker.js',
  import.meta.url,
)

let threads: readonly Thread[] | undefined
/** Counts messages, for round-robin over the threads. */
let sent = 0

/**
 * Prefetches the attributes and xattrs of `paths`, and returns how many exist. It does nothing if
 * no thread is available; later calls then wait for the disk.
 */
export async function warmAttributes(paths: readonly string[]): Promise<number> {
  threads ??= startThreads()
  const alive = threads.filter(thread => !thread.ended)
  if (alive.length === 0) return 0
  const found: Promise<number>[] = []
  for (let at = 0; at < paths.length; at += BATCH) {
    const thread = alive[sent++ % alive.length] as Thread
    found.push(thread.read(paths.slice(at, at + BATCH).map(text)))
  }
  return (await Promise.all(found)).reduce((sum, count) => sum + count, 0)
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
  ended = false

  constructor() {
    this.#worker.on('message', (found: number) => {
      this.#waiting.shift()?.(found)
      if (this.#waiting.length === 0) this.#worker.unref()
    })
    // Losing a thread costs only speed.
    this.#worker.on('error', () => this.#end())
    this.#worker.on('exit', () => this.#end())
    // The worker keeps the process alive only while a message is pending.
    this.#worker.unref()
  }

  read(paths: readonly (string | Buffer)[]): Promise<number> {
    this.#worker.postMessage(paths)
    return new Promise(resolve => {
      if (this.#waiting.length === 0) this.#worker.ref()
      this.#waiting.push(resolve)
    })
  }

  #end(): void {
    this.ended = true
    for (const go of this.#waiting.splice(0)) go(0)
  }
}
