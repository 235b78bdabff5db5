/**
 * Session: the current graph, the calls running on it, and its open files. During a graph switch
 * new calls wait, open files are reopened on the new graph, and running calls finish on the old
 * one.
 */

import {
  type Ctx,
  delaySwitch,
  Dict,
  type Env,
  Errno,
  type Failure,
  type Fd,
  type Gfid,
  GfidSource,
  type Graph,
  haltOnAssertion,
  mayDelaySwitch,
  needsNextGraph,
  NextGraph,
  UnopenedFiles,
  syncForExit,
} from '@ashlar/core'
import { FsError } from './errors.ts'

/** The part of `OpenFile` that a session needs. */
interface SessionFile {
  readonly serial: number
  readonly unopenedGfid: Gfid | undefined
  prepareMove(old: Graph): Promise<unknown>
  moveTo(next: Graph): Promise<unknown>
  use(work: (graph: Graph, fd: Fd) => Promise<unknown>): Promise<unknown>
  close(): Promise<unknown>
}

/** Counts the calls running on one graph. */
interface GraphUse {
  readonly graph: Graph
  running: number
  /** Called when `running` falls to 0 after the graph was switched away. */
  whenIdle: (() => void) | undefined
}

export interface SessionOptions {
  readonly graph: Graph
  readonly env: Env
  /** The credentials of all calls. */
  readonly ctx: Ctx
  /** Bits that new files and directories do not get. */
  readonly umask: number
}

export class Session {
  readonly env: Env
  readonly ctx: Ctx
  readonly umask: number
  readonly files = new Set<SessionFile>()
  readonly nextGraph: NextGraph
  readonly #gfids: GfidSource
  readonly #unopened: UnopenedFiles
  #current: GraphUse
  #switching: Promise<void> | undefined
  #closed = false
  #halted = false

  constructor(options: SessionOptions) {
    this.env = options.env
    this.ctx = options.ctx
    this.umask = options.umask
    this.nextGraph = new NextGraph(options.env, () => this.graph)
    this.#unopened = new UnopenedFiles(
      options.env,
      () => this.graph,
      () => [...this.files].flatMap(file => file.unopenedGfid ?? []),
    )
    this.#gfids = new GfidSource(options.env.random)
    this.#current = { graph: options.graph, running: 0, whenIdle: undefined }
  }

  get graph(): Graph {
    return this.#current.graph
  }

  get closed(): boolean {
    return this.#closed
  }

  /** True for the graph of a running call, if its files may have been moved to the next one. */
  isLeaving(graph: Graph): boolean {
    return this.#switching !== undefined || graph !== this.graph
  }

  /**
   * Runs `work` on the current graph, which is not stopped meanwhile, and again on the next one if its
   * failure asks for that. Calls must not nest.
   */
  run<T>(work: (graph: Graph) => Promise<T>): Promise<T> {
    return this.nextGraph.repeating(() => this.#runOnce(work), isRefused)
  }

  async #runOnce<T>(work: (graph: Graph) => Promise<T>): Promise<T> {
    while (this.#switching !== undefined) await this.#switching
    if (this.#closed) throw new FsError(Errno.EBADF, { syscall: 'volume' })
    if (this.#halted) throw new FsError(Errno.ENOTCONN, { syscall: 'volume' })
    const use = this.#current
    use.running += 1
    try {
      return await work(use.graph)
    } catch (error) {
      haltOnAssertion(this.env, error)
      throw error
    } finally {
      if (use !== this.#current) this.graph.expireCaches()
      use.running -= 1
      if (use.running === 0) use.whenIdle?.()
    }
  }

  /** Switches to `next`. Resolves when the old graph is idle. */
  async switchTo(next: Graph): Promise<void> {
    const old = this.#current
    if (mayDelaySwitch(old.graph, next))
      await delaySwitch(this.env, old.graph, next, async () => {
        for (const file of [...this.files]) await file.prepareMove(old.graph)
      })
    this.#switching = this.#move(next)
    try {
      await this.#switching
    } finally {
      this.#switching = undefined
    }
    if (old.running === 0) return this.#unopened.keep(old.graph)
    await new Promise<void>(resolve => {
      old.whenIdle = resolve
    })
    // A use reopens a file that those calls have opened on the old graph.
    await Promise.allSettled([...this.files].map(file => file.use(async () => undefined)))
    await this.#unopened.keep(old.graph)
  }

  /** Closes what is open, and syncs; calls fail from now on. Returns false if some writes may be lost. */
  async close(): Promise<boolean> {
    if (this.#closed) return true
    await Promise.allSettled([...this.files].map(file => file.close()))
    this.#closed = true
    const { graph } = this.#current
    return this.#halted || !graph.info.lostWrites.hasUnsynced || syncForExit(graph)
  }

  /** Fails all later calls with ENOTCONN, including those that the graph's caches could serve. */
  halt(): void {
    this.#halted = true
  }

  async #move(next: Graph): Promise<void> {
    for (const file of this.files) await file.moveTo(next)
    // A call may have ended on the old graph after its file was reopened.
    next.expireCaches()
    this.#current = { graph: next, running: 0, whenIdle: undefined }
    this.nextGraph.switched()
  }

  /** xdata with the gfid for a new object, which the client chooses. */
  identity(): Dict {
    return new Dict().setGfid('gfid-req', this.#gfids.next())
  }
}

function isRefused(result: unknown): boolean {
  return (result as Partial<Failure> | undefined)?.ok === false && needsNextGraph(result as Failure)
}
