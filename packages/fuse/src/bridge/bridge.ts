/**
 * The FUSE bridge: turns each kernel request into fops on the top of the graph, and their results
 * into a FUSE reply.
 *
 * Requests run concurrently, and each gets exactly one reply. During a graph switch new requests
 * are queued and running ones finish on the old graph, except lock requests, which restart on the
 * new graph.
 */

import {
  BRICK_WAIT_TICK_MS,
  delay,
  delaySwitch,
  type Env,
  Errno,
  type Graph,
  type GraphEvent,
  mayDelaySwitch,
  NextGraph,
  onBug,
} from '@ashlar/core'
import type { Device } from '../device.ts'
import { MountError } from '../mount.ts'
import { Init, Init2, Opcode, OUT_HEADER_BYTES } from '../protocol/constants.ts'
import { INIT_OUT } from '../protocol/table.ts'
import { Linger } from '../linger.ts'
import { Arrival } from './succession/arrival.ts'
import { mayRepeat, RECOVERY_SECONDS_MAX } from './succession/crash.ts'
import { Departure, prepareFiles } from './succession/departure.ts'
import type { Ledger } from './succession/ledger.ts'
import type { SavedMount } from './succession/saved-mount.ts'
import { BackgroundSlots } from './background-slots.ts'
import { ConnectionGuard } from './connection-guard.ts'
import { moveToGraph } from './graph-switch.ts'
import { OpenFileCheck } from './open-file-check.ts'
import { CHANGING, type Handler, HANDLERS } from './handlers.ts'
import { allowsLongCaching, type BridgeOptions, completeOptions } from './options.ts'
import { isPostponable } from './postponable.ts'
import { raiseReadAhead } from './read-ahead.ts'
import { Request } from './request.ts'
import { canResend, negotiate, type Session } from './session.ts'
import { needsPathLookup } from './stale-paths.ts'
import { BridgeState } from './state.ts'
import { syncForUnmount } from './syncfs.ts'
import { FIRST_VIRTUAL_NODEID, VirtualNodes } from './virtual-nodes.ts'

/** How long a graph switch waits for running requests, and its polling interval. */
const DRAIN_MS = 10_000
const QUIET_POLL_MS = 2
/** A handover is refused if calls wait for a brick for so long. */
const BRIEF_WAIT_MS = 3000

/** Counts the requests running on one graph. */
interface GraphUse {
  readonly graph: Graph
  running: number
  /** Called when `running` falls to 0 after the graph was switched away. */
  whenIdle: (() => void) | undefined
}

/** Counts for statedumps. */
export interface BridgeStatus {
  readonly nodes: number
  readonly files: number
  readonly running: number
  readonly waitingForLocks: number
  readonly minor: number | undefined
}

export class FuseBridge {
  readonly #state: BridgeState
  readonly #virtual: VirtualNodes
  readonly #linger: Linger
  readonly #slots: BackgroundSlots
  readonly #openFiles: OpenFileCheck
  readonly #allowsLongCaching: boolean
  readonly #nextGraph: NextGraph
  #current: GraphUse
  /** Blocked lock requests that have moved to another graph, by unique id. */
  readonly #carried = new Map<number, GraphUse>()
  /** Requests that came during a graph switch; undefined outside of one. */
  #held: Buffer[] | undefined
  readonly #ready = Promise.withResolvers<void>()
  /** Resolves when INIT has been negotiated and the mount is usable. */
  readonly ready: Promise<void> = this.#ready.promise

  /** Starts serving immediately, unless it `inherits` the mount from another process; see `arrive`. */
  constructor(options: {
    device: Device
    graph: Graph
    env: Env
    options?: BridgeOptions
    ledger?: Ledger | undefined
    inherits?: boolean
  }) {
    const { device, graph, env } = options
    this.#state = new BridgeState({
      device,
      graph,
      env: { ...env, log: env.log.child('fuse') },
      options: completeOptions(options.options ?? {}),
    })
    this.#allowsLongCaching = allowsLongCaching(options.options ?? {})
    this.#openFiles = new OpenFileCheck(this.#state)
    this.#slots = new BackgroundSlots(this.#state)
    this.#virtual = new VirtualNodes(this.#state)
    this.#state.virtualLookup = (request, name) => this.#virtual.lookupInRoot(request, name)
    this.#current = { graph, running: 0, whenIdle: undefined }
    this.#nextGraph = new NextGraph(this.#state.env, () => this.#current.graph)
    this.#linger = new Linger(env.clock, () => device.poll())
    this.#adopt(graph)
    this.#state.nodes.ledger = this.#state.files.ledger = options.ledger
    if (options.inherits !== true) this.#listen()
    void device.closed.then(() => this.#abandon())
  }

  /** Syncs the open files while serving, which shortens the pause of a handover. Throws MountError if that pause would wait for a brick. */
  async flush(): Promise<void> {
    if (this.#held !== undefined) return
    const { brickWaits } = this.graph.info
    await brickWaits.unlessStalled(prepareFiles(this.#state))
    // A change in progress can cause a brief wait.
    for (let ms = 0; brickWaits.isActive || this.#retiring > 0; ms += BRICK_WAIT_TICK_MS) {
      if (ms >= BRIEF_WAIT_MS)
        throw new MountError('calls wait for a brick that is down; start it, and try again')
      await delay(this.#state.env.clock, BRICK_WAIT_TICK_MS)
    }
  }

  /** Makes the mount's changes durable, also after it has ended. Returns false if some writes may be lost. */
  sync(): Promise<boolean> {
    return syncForUnmount(this.#state)
  }

  /** Stops reading requests, for a handover. Throws MountError during a graph switch or another handover. */
  depart(): Departure {
    if (
      this.#held !== undefined ||
      this.#state.handover !== undefined ||
      this.#retiring > 0 ||
      this.#nextGraph.hasWaiters
    )
      throw new MountError('the mount is changing; try again')
    return new Departure(this.#state, this.#virtual)
  }

  /** Resolves to false if requests are still running on the graph after `DRAIN_MS`. */
  quiet(): Promise<boolean> {
    return this.#quiet(this.#current)
  }

  /** After a committed departure: sends the last replies, and closes the device without unmounting. */
  async leave(): Promise<void> {
    await Promise.race([this.#idle(this.#current), this.closed])
    this.#state.device.abort()
  }

  /** Restores the tables of the previous process. `serve` follows. */
  arrive(saved: SavedMount): Arrival {
    this.#virtual.restore(saved.virtual)
    this.#useSession(saved.session)
    return new Arrival(this.#state, saved)
  }

  serve(arrival: Arrival, ledger: Ledger | undefined): void {
    arrival.complete(ledger)
    this.#state.invalidations.uncertainRenames.inherit(this.#state.options.entryTimeout)
    const messages = arrival.saved.requests.map(text => Buffer.from(text, 'base64'))
    const repeated = new Set(
      messages.map(message => new Request(message, message.length, 0).unique),
    )
    for (const { unique } of ledger?.requests() ?? [])
      if (!repeated.has(unique)) ledger?.dropRequest(unique)
    for (const message of messages) this.#receive(message, message.length, true, true)
    this.#listen()
    this.#guard()
    this.#ready.resolve()
  }

  /** The ledger, if it has to record the requests. */
  get #requestLedger(): Ledger | undefined {
    const { nodes, session } = this.#state
    return nodes.ledger === undefined || canResend(session) ? undefined : nodes.ledger
  }

  #listen(): void {
    this.#state.device.listen((buffer, length) => this.#receive(buffer, length))
  }

  /** Resolves when the file system is unmounted, by this or another process. */
  get closed(): Promise<void> {
    return this.#state.device.closed
  }

  get graph(): Graph {
    return this.#state.graph
  }

  /** Handles an event from the top of the graph (`GraphOptions.onEvent`). */
  graphEvent(event: GraphEvent): void {
    const { cache, invalidations, nodes } = this.#state
    if (event.kind === 'watches-lost') return this.#resetCaches()
    if (event.kind === 'inode-invalidate') cache.changedHere(nodes.find(event.inode.gfid))
    if (event.kind === 'cache-invalidation') {
      const { change } = event
      if (change.watched !== undefined) return cache.notified(change, change.watched.name)
      const node = nodes.find(change.gfid)
      cache.changedHere(node)
      node?.cache.absent.forget()
    }
    invalidations.event(event)
  }

  /**
   * Switches to `next`, which must be started and connected. Open files are reopened on it, and
   * running requests finish on the old graph. Resolves when the old graph is idle and may be
   * stopped.
   */
  async switchGraph(next: Graph): Promise<void> {
    const state = this.#state
    if (
      this.#held === undefined &&
      state.handover === undefined &&
      mayDelaySwitch(state.graph, next)
    )
      await delaySwitch(state.env, state.graph, next, () => prepareFiles(state))
    while (this.#held !== undefined || this.#state.handover !== undefined) {
      if ((await this.#state.handover) === false) return
      await this.#switching
    }
    this.#held = []
    this.#switching = this.#switch(next)
    await this.#switching
    const old = this.#previous
    if (old !== undefined) await old
  }

  #switching: Promise<void> = Promise.resolve()
  #previous: Promise<void> | undefined
  /** The number of earlier graphs that still run requests. No successor would reply to those. */
  #retiring = 0

  async #switch(next: Graph): Promise<void> {
    const use = this.#current
    const isQuiet = await this.#quiet(use)
    this.#adopt(next)
    const left = await moveToGraph(this.#state, next, isQuiet)
    this.#resetCaches(next)
    use.graph.inodes.setInvalidator(undefined)
    this.#current = { graph: next, running: 0, whenIdle: undefined }
    this.#carryOver(use)
    this.#retiring += 1
    this.#previous = this.#idle(use).then(async () => {
      for (const fd of left) fd.unref()
      await this.#state.unopened.keep(use.graph)
      this.#retiring -= 1
    })
    const held = this.#held ?? []
    this.#held = undefined
    for (const message of held) this.#receive(message, message.length, true)
    this.#nextGraph.switched()
  }

  /**
   * Waits for running requests: one that takes longer than `DRAIN_MS` must move
   * its own file or lock to the new graph. Blocked lock requests are not awaited.
   */
  async #quiet(use: GraphUse): Promise<boolean> {
    const state = this.#state
    const { clock } = state.env
    const until = clock.monotonic() + DRAIN_MS
    while (use.running > state.waiting.size + state.invalidating) {
      if (clock.monotonic() >= until) return false
      await delay(clock, QUIET_POLL_MS)
    }
    return true
  }

  /** Counts blocked lock requests against the new graph, so that the old one can stop. */
  #carryOver(from: GraphUse): void {
    for (const unique of this.#state.waiting.keys()) {
      this.#carried.set(unique, this.#current)
      from.running -= 1
      this.#current.running += 1
    }
  }

  /** True if a signal is ending the caller with this pid. */
  isKilled(pid: number): boolean {
    return this.#state.callers.isKilled(pid)
  }

  /** Unmounts; with `lazy`, even if busy. Returns 0 or −errno. `closed` signals completion. */
  async unmount(options: { lazy?: boolean } = {}): Promise<number> {
    return await this.#state.device.unmount(options)
  }

  status(): BridgeStatus {
    const { nodes, files, waiting, session } = this.#state
    return {
      nodes: nodes.size,
      files: files.size,
      running: this.#current.running,
      waitingForLocks: waiting.size,
      minor: session?.minor,
    }
  }

  #adopt(graph: Graph): void {
    graph.inodes.lruLimit = this.#state.options.lruLimit
    graph.inodes.setInvalidator(inode => this.#state.invalidations.evict(inode))
    graph.info.brickWaits.watch(() => void this.#slots.adjust())
  }

  #idle(use: GraphUse): Promise<void> {
    if (use.running === 0) return Promise.resolve()
    return new Promise(resolve => {
      use.whenIdle = resolve
    })
  }

  #receive(buffer: Buffer, length: number, copied = false, isInherited = false): void {
    const request = new Request(buffer, length, this.#state.env.clock.monotonic(), copied)
    request.isInherited = isInherited
    const ledger = this.#requestLedger
    ledger?.putRequest(request)
    if (this.#held !== undefined) this.#held.push(request.message())
    else if (this.#run(request) === undefined) ledger?.dropRequest(request.unique)
  }

  /** Returns undefined if the request is finished. */
  #run(request: Request): Promise<void> | void {
    const handler = HANDLERS[request.opcode]
    if (handler === undefined) {
      if (request.opcode === Opcode.INIT) this.#initialise(request)
      else this.#state.device.replyError(request.unique, Errno.ENOSYS)
      return
    }
    if (request.unique < 0 && !mayRepeat(request, this.#state.nodes.ledger))
      return this.#state.device.replyError(request.unique, Errno.EIO)
    if (needsPathLookup(this.#state, request))
      return this.#state.device.replyError(request.unique, Errno.ESTALE)
    return isPostponable(request.opcode, this.#current.graph)
      ? this.#handleRepeating(handler, request)
      : this.#handle(handler, request)
  }

  #handle(handler: Handler, request: Request): Promise<void> | void {
    const use = this.#current
    if (CHANGING.has(request.opcode)) this.#state.changed(request.nodeid)
    const running =
      request.nodeid >= FIRST_VIRTUAL_NODEID && this.#virtual.serves(request)
        ? this.#virtual.handle(request)
        : handler(this.#state, request)
    if (running === undefined) return
    use.running += 1
    this.#slots.begin(request)
    return running.then(
      () => this.#done(request, use),
      (error: unknown) => {
        this.#crashed(request, error)
        this.#done(request, use)
      },
    )
  }

  /** Runs a request again on the next graph, if this one refuses it. */
  async #handleRepeating(handler: Handler, first: Request): Promise<void> {
    const state = this.#state
    const message = first.message()
    const attempt = async (): Promise<boolean> => {
      while (this.#held !== undefined) await this.#switching
      const request = new Request(message, message.length, state.env.clock.monotonic(), true)
      request.isPostponable = true
      await this.#handle(handler, request)
      const isRefused = state.postponed.delete(request.unique)
      if (isRefused) this.#requestLedger?.putRequest(request)
      return isRefused
    }
    // A handover that has begun takes only blocked lock requests along.
    const hasFailed = await this.#nextGraph.repeating(
      attempt,
      isRefused => isRefused && state.handover === undefined,
    )
    if (hasFailed) state.device.replyError(first.unique, Errno.ENOTCONN)
    this.#requestLedger?.dropRequest(first.unique)
  }

  #done(request: Request, begun: GraphUse): void {
    const { opcode, unique, nodeid } = request
    this.#slots.end(request)
    this.#requestLedger?.dropRequest(unique)
    if (CHANGING.has(opcode)) this.#state.changed(nodeid)
    const use = this.#carried.size === 0 ? begun : (this.#carried.get(unique) ?? begun)
    this.#carried.delete(unique)
    if (use.graph !== this.#state.graph) this.#state.graph.expireCaches()
    use.running -= 1
    if (use.running === 0) use.whenIdle?.()
    // Busy-poll only if nothing is running on any graph except blocked lock requests.
    const { options, waiting } = this.#state
    if (options.linger && this.#retiring === 0 && use.running <= waiting.size) this.#linger.wait()
  }

  /** Replies EIO after an exception in a handler, so that the caller cannot hang. */
  #crashed({ unique, opcode }: Request, error: unknown): void {
    const { env, device } = this.#state
    device.replyError(unique, Errno.EIO)
    onBug(env, `a request with opcode ${opcode}`)(error)
  }

  #initialise(request: Request): void {
    const { device, env, options } = this.#state
    if (this.#state.session !== undefined) {
      env.log.error('the kernel started its session twice')
      device.replyError(request.unique, Errno.EIO)
      return
    }
    const negotiation = negotiate(request, options)
    if (negotiation === undefined) {
      env.log.critical('the kernel speaks a version of FUSE that is too old')
      device.replyError(request.unique, Errno.EPROTO)
      return
    }
    this.#useSession(negotiation.session)
    negotiation.reply(device.scratch, OUT_HEADER_BYTES)
    device.reply(request.unique, INIT_OUT.size)
    const { minor, flags2 } = negotiation.session
    env.log.info('FUSE session started', { minor, syncfs: (flags2 & Init2.HAS_SYNCFS) !== 0 })
    raiseReadAhead(device.mountpoint, options.readAheadKib)
    this.#guard()
    this.#ready.resolve()
  }

  #useSession(session: Session): void {
    this.#state.session = session
    const { cache, nodes } = this.#state
    nodes.ledger?.putSession(session)
    cache.enabled = this.#allowsLongCaching && (session.flags2 & Init2.HAS_EXPIRE_ONLY) !== 0
    cache.checksAcls = (session.flags & Init.POSIX_ACL) !== 0
    this.#resetCaches()
  }

  /** Call when notifications of changes may have been missed. */
  #resetCaches(graph = this.#state.graph): void {
    this.#state.cache.reset(graph)
    this.#openFiles.request()
  }

  #guard(): void {
    const { device, nodes } = this.#state
    // A successor's reply to the request ends the deadlock too.
    const guard = new ConnectionGuard(
      device.mountpoint,
      nodes.ledger === undefined ? 1 : RECOVERY_SECONDS_MAX,
    )
    void device.closed.then(() => guard.end())
  }

  /** After the unmount: cancels blocked lock requests and closes all open files. */
  #abandon(): void {
    const { files, waiting } = this.#state
    this.#openFiles.stop()
    files.ledger = undefined
    for (const each of waiting.values()) {
      each.reason = 'interrupted'
      each.controller.abort()
    }
    for (const file of files) files.remove(file.handle)
    this.#state.graph.inodes.setInvalidator(undefined)
  }
}
