/**
 * Attributes on their way into memory: what is asked of an object next does not wait for the disk. They
 * are read on threads of our own, many objects to a message: to give each to one of libuv's and hear of
 * its end costs as much as reading it does.
 */

import { Worker } from 'node:worker_threads'
import { text } from './text.ts'

/** Questions that a disk is asked at a time. */
const THREADS = 2
/** Objects to a message: few enough that all threads have some of what is asked for at once. */
const BATCH = 16

/** Next to this module in dist/ and in the bundle. Tests that run the source use the compiled worker. */
const WORKER = new URL(
  import.meta.url.endsWith('.ts') ? '../dist/warm-worker.js' : './warm-worker.js',
  import.meta.url,
)

let threads: readonly Thread[] | undefined
/** Messages sent so far: they go to the threads in turn. */
let sent = 0

/**
 * Brings the attributes of all `paths`, plain and extended, into memory; gives how many there are. Without
 * threads (none can be had, or they have ended) it does nothing: what comes next waits for the disk.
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
    // As many as the system lets us have.
  }
  return started
}

class Thread {
  readonly #worker = new Worker(WORKER, {
    execArgv: [],
    resourceLimits: { maxOldGenerationSizeMb: 32, maxYoungGenerationSizeMb: 2 },
  })
  /** Who waits for an answer, in the order of the messages. */
  readonly #waiting: ((found: number) => void)[] = []
  ended = false

  constructor() {
    this.#worker.on('message', (found: number) => {
      this.#waiting.shift()?.(found)
      if (this.#waiting.length === 0) this.#worker.unref()
    })
    // Nothing is lost without it but time.
    this.#worker.on('error', () => this.#end())
    this.#worker.on('exit', () => this.#end())
    // It keeps no process from ending, unless somebody waits for it.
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
