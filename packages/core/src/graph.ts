/**
 * Graph: builds the translators that a volfile names and binds their edges.
 *
 * Each fop of each edge is bound when the graph is built, straight to the nearest translator below
 * that implements it. A translator with several children must implement or decline every fop.
 */

import { assert, AssertionError } from './base/assert.ts'
import { BrickWaits } from './client/brick-waits.ts'
import { haltOnAssertion } from './env/bug.ts'
import { type Capabilities, NO_CAPABILITIES } from './extensions/capabilities.ts'
import { ContextKey } from './fops/context.ts'
import { runSteps } from './extensions/compound.ts'
import type { Env } from './env/env.ts'
import { Errno } from './base/errno.ts'
import { Fd } from './fops/fd.ts'
import {
  type Ctx,
  failure,
  FOP_NAMES,
  type FopName,
  type PlainFop,
  type Reply,
} from './fops/fops.ts'
import { gfidText } from './base/gfid.ts'
import { type Inode, InodeTable } from './fops/inode.ts'
import { LostWrites } from './client/lost-writes.ts'
import { type OptionSchema, parseOptions } from './options.ts'
import { healSubdirectory } from './client/subdirectory-heal.ts'
import { sameTopology, type Volfile, VolfileError, type VolfileNode } from './volfile.ts'
import type {
  AnyXlatorDefinition,
  GraphEvent,
  GraphInfo,
  ProcessInfo,
  Subvolume,
  Xlator,
  XlatorSelf,
} from './xlator.ts'

type AnyFop = (ctx: Ctx, args: never) => Promise<Reply<FopName>>

export interface GraphOptions {
  readonly volfile: Volfile
  /** By type. */
  readonly definitions: ReadonlyMap<string, AnyXlatorDefinition>
  readonly env: Env
  readonly process: ProcessInfo
  readonly id?: number
  /** For a volfile that does not name its volume's UUID. */
  readonly volumeId?: string | undefined
  /** Maximum number of unreferenced inodes in the table. */
  readonly lruLimit?: number
  /** Shared by the graphs that succeed each other in a process. */
  readonly lostWrites?: LostWrites
  /** Receives the events that reach the top of the graph. */
  readonly onEvent?: (event: GraphEvent) => void
}

interface Node {
  readonly definition: AnyXlatorDefinition
  readonly source: VolfileNode
  readonly edges: Subvolume[]
  readonly children: Node[]
  readonly parents: { node: Node; edge: Subvolume }[]
  xlator: Xlator
  options: Record<string, unknown>
  texts: Map<string, string>
}

/** `XlatorSelf.child`. The getter is shared: a per-object getter puts V8 in dictionary mode. */
const FIRST_CHILD = {
  get(this: XlatorSelf): Subvolume {
    const child = this.children[0]
    if (child === undefined) throw new AssertionError(`${this.name} has no child`)
    return child
  },
}

/** Most inodes a client keeps beyond those in use (`lru-limit`, fuse-bridge.c). */
export const LRU_LIMIT_DEFAULT = 65_536

export class Graph {
  readonly id: number
  readonly inodes: InodeTable
  /** The top of the graph, with every fop. */
  readonly top: Subvolume
  readonly info: GraphInfo
  readonly #nodes: readonly Node[]
  readonly #onEvent: ((event: GraphEvent) => void) | undefined
  readonly #releasers: readonly ((fd: Fd) => void)[]
  readonly #env: Env
  readonly #services = new Map<unknown, unknown>()
  #volfile: Volfile
  #started = false
  /** The heal in progress, shared by all bricks that reject the mount. */
  #healing: Promise<boolean> | undefined

  /** Throws VolfileError, OptionError, or the error of a translator's `create`. */
  constructor(options: GraphOptions) {
    this.id = options.id ?? 0
    this.#volfile = options.volfile
    this.#onEvent = options.onEvent
    this.#env = options.env
    let forgetters: readonly Xlator[] = []
    this.inodes = new InodeTable({
      name: options.volfile.nodes.at(-1)?.name ?? '',
      lruLimit: options.lruLimit ?? LRU_LIMIT_DEFAULT,
      onForget: inode => {
        for (const xlator of forgetters) xlator.forget?.(inode)
      },
    })
    const leaves = leavesOf(options.volfile)
    this.info = {
      id: this.id,
      leaves,
      brickCount: leaves.length - options.volfile.nodes.filter(isSnapdClient).length,
      watchedLeaves: new Map(),
      absentLeaves: new Set(),
      outgrownLeaves: new Set(),
      growth: 0,
      lostWrites: options.lostWrites ?? new LostWrites(),
      brickWaits: new BrickWaits(options.env.clock, options.process),
      volumeId: volumeIdOf(options.volfile) ?? options.volumeId,
      process: options.process,
      definition: type => definitionOf(options, { type, name: type }),
      healSubdirectory: () => this.#healSubdirectory(options),
      separateClient: (name, role) => this.#separateClient(options, name, role),
    }
    this.#nodes = this.#build(options)
    const top = this.#nodes.at(-1) as Node
    if (FOP_NAMES.some(fop => top.xlator[fop] !== undefined)) requireAllFops(top)
    this.top = makeEdge(top, 0)
    forgetters = this.#nodes.map(node => node.xlator).filter(xlator => xlator.forget !== undefined)
    this.#releasers = this.#nodes.flatMap(({ xlator }) => xlator.release?.bind(xlator) ?? [])
  }

  get volfile(): Volfile {
    return this.#volfile
  }

  /** Starts every translator, leaves first. */
  async start(): Promise<void> {
    assert(!this.#started, 'a graph starts once')
    this.#started = true
    for (const node of this.#nodes) await node.xlator.start?.()
  }

  /** Stops every translator, top first. Errors of one do not keep the others from stopping. */
  async stop(): Promise<void> {
    if (!this.#started) return
    this.#started = false
    for (const node of [...this.#nodes].reverse()) {
      try {
        await node.xlator.stop?.()
      } catch (error) {
        haltOnAssertion(this.#env, error)
        this.#env.log.error('a translator failed to stop', {
          name: node.source.name,
          error: String(error),
        })
      }
    }
  }

  /**
   * Takes the options of a changed volfile. False when its topology differs: build a new graph.
   * Throws OptionError, changing nothing, when a value is bad.
   */
  reconfigure(volfile: Volfile): boolean {
    if (!sameTopology(this.#volfile, volfile)) return false
    const parsed = volfile.nodes.map((source, i) =>
      parseOptions((this.#nodes[i] as Node).definition.options as OptionSchema, source.options),
    )
    this.#nodes.forEach((node, i) => {
      Object.assign(node.options, parsed[i])
      node.texts.clear()
      for (const [key, value] of (volfile.nodes[i] as VolfileNode).options)
        node.texts.set(key, value)
    })
    this.#volfile = volfile
    for (const node of this.#nodes) node.xlator.reconfigure?.()
    return true
  }

  /** The translator of that name, for the host's management calls. */
  xlator(name: string): Xlator | undefined {
    return this.#nodes.find(node => node.source.name === name)?.xlator
  }

  /** The instance that translators with these `services` were given. */
  services<T>(Services: new (env: Env, volfile: Volfile) => T): T {
    if (!this.#services.has(Services))
      this.#services.set(Services, new Services(this.#env, this.#volfile))
    return this.#services.get(Services) as T
  }

  /** Every translator with its type, leaves first. */
  *xlators(): IterableIterator<{ name: string; type: string; xlator: Xlator }> {
    for (const node of this.#nodes)
      yield { name: node.source.name, type: node.source.type, xlator: node.xlator }
  }

  /** Creates an fd whose release is reported to every translator of this graph. */
  openFd(inode: Inode, { flags, pid }: { flags: number; pid: number }): Fd {
    return new Fd({ inode, flags, pid, anonymous: false, onRelease: this.#release })
  }

  /** Creates an anonymous fd: it is open on no brick, and each request goes by gfid. */
  anonymousFd(inode: Inode, flags: number): Fd {
    return new Fd({ inode, flags, pid: 0, anonymous: true, onRelease: this.#release })
  }

  /** Call when a call of an earlier graph has ended. This graph's caches would hide its change from its own program. */
  expireCaches(): void {
    for (const node of this.#nodes) node.xlator.expireCaches?.()
  }

  /** Notifies every translator of a brick that a client has disconnected. */
  clientGone(client: string): void {
    for (const node of this.#nodes) node.xlator.clientGone?.(client)
  }

  readonly #release = (fd: Fd): void => {
    for (const release of this.#releasers) release(fd)
  }

  #healSubdirectory({ definitions, env, process }: GraphOptions): Promise<boolean> {
    const { subdirectory = '', ...rest } = process
    // Another uuid: to the bricks this is a separate client, with its own fds and locks.
    const whole = { ...rest, uuid: gfidText(env.random.uuid()) }
    const volfile = this.#volfile
    this.#healing ??= healSubdirectory(
      env,
      subdirectory,
      onEvent => new Graph({ volfile, definitions, env, process: whole, onEvent }),
    ).finally(() => {
      this.#healing = undefined
    })
    return this.#healing
  }

  #separateClient(
    { definitions, env, process }: GraphOptions,
    top: string,
    role: Partial<ProcessInfo>,
  ): Graph {
    const { nodes } = this.#volfile
    return new Graph({
      volfile: { nodes: nodes.slice(0, nodes.findIndex(({ name }) => name === top) + 1) },
      definitions,
      env,
      process: { ...process, ...role, uuid: gfidText(env.random.uuid()), watchesChanges: false },
      volumeId: this.info.volumeId,
    })
  }

  #build(options: GraphOptions): Node[] {
    const byName = new Map<string, Node>()
    const nodes: Node[] = []
    const inSets = namesInSets(options)
    let slots = 0
    for (const source of options.volfile.nodes) {
      const definition = definitionOf(options, source)
      const children = source.subvolumes.map(name => byName.get(name) as Node)
      const edges = children.map((child, index) => makeEdge(child, index))
      for (const child of children) requireAllFops(child)
      const texts = new Map(source.options)
      const values = parseOptions(definition.options as OptionSchema, texts) as Record<
        string,
        unknown
      >
      const node: Node = {
        definition,
        source,
        edges,
        children,
        parents: [],
        xlator: {},
        options: values,
        texts,
      }
      children.forEach((child, i) => child.parents.push({ node, edge: edges[i] as Subvolume }))
      const self: Omit<XlatorSelf, 'child'> = {
        name: source.name,
        type: source.type,
        env: { ...options.env, log: options.env.log.child(source.name) },
        options: values as XlatorSelf['options'],
        texts,
        children: edges,
        isInSet: inSets.has(source.name),
        inodes: this.inodes,
        graph: this.info,
        contextKey: <T>() => new ContextKey<T>(slots++),
        notify: event => this.#notifyParents(node, event),
        openFd: (inode, fd) => this.openFd(inode, fd),
        anonymousFd: (inode, flags) => this.anonymousFd(inode, flags),
        clientGone: client => this.clientGone(client),
        clientFenced: client => {
          for (const each of nodes) each.xlator.clientFenced?.(client)
        },
      }
      node.xlator = definition.create(
        Object.defineProperty(self, 'child', FIRST_CHILD) as XlatorSelf,
        definition.services && this.services(definition.services),
      )
      byName.set(source.name, node)
      nodes.push(node)
    }
    return nodes
  }

  #notifyParents(node: Node, event: GraphEvent): void {
    if (node.parents.length === 0) {
      this.#onEvent?.(event)
      return
    }
    for (const { node: parent, edge } of node.parents) {
      if (parent.xlator.notify !== undefined) parent.xlator.notify(event, edge)
      else this.#notifyParents(parent, event)
    }
  }
}

function definitionOf(
  { definitions }: GraphOptions,
  { type, name }: Pick<VolfileNode, 'type' | 'name'>,
): AnyXlatorDefinition {
  const definition = definitions.get(type)
  if (definition !== undefined) return definition
  throw new VolfileError(0, `no translator of type '${type}' (volume '${name}')`)
}

/** The names of the translators that have `XlatorSelf.isInSet`. */
function namesInSets(options: GraphOptions): Set<string> {
  const names = new Set<string>()
  for (const source of options.volfile.nodes.toReversed()) {
    const isBetween = names.has(source.name) && source.subvolumes.length === 1
    if (isBetween || definitionOf(options, source).isSet === true)
      for (const name of source.subvolumes) names.add(name)
  }
  return names
}

/** The translator that a set above `node` has as its member. */
function memberOf(node: Node): Node {
  const isBetween = node.children.length === 1 && node.definition.isSet !== true
  return isBetween ? memberOf(node.children[0] as Node) : node
}

/**
 * Rejects a subvolume with several children that omits a fop. The top of a graph is exempt only if it
 * implements no fop at all, as protocol/server does: nothing calls it.
 */
function requireAllFops({ children, definition, source, xlator }: Node): void {
  if (children.length < 2 || definition.defaultsToFirstChild === true) return
  const omitted = FOP_NAMES.filter(
    fop => xlator[fop] === undefined && definition.declines?.includes(fop) !== true,
  )
  if (omitted.length === 0) return
  throw new VolfileError(
    0,
    `volume '${source.name}' has ${children.length} subvolumes, but ${source.type} neither implements nor declines ${omitted.join(', ')}`,
  )
}

/** True for the protocol/client that connects to a snapshot daemon. A brick's name is its path. */
export function isSnapdClient({ options }: Pick<VolfileNode, 'options'>): boolean {
  return options.get('remote-subvolume')?.startsWith('snapd-') === true
}

/** The `volume-id` option of `debug/io-stats`, near the top of client and brick graphs. */
function volumeIdOf(volfile: Volfile): string | undefined {
  return volfile.nodes.findLast(node => node.type === 'debug/io-stats')?.options.get('volume-id')
}

/** Names of nodes without subvolumes, in depth-first order from the top. */
function leavesOf(volfile: Volfile): string[] {
  const byName = new Map(volfile.nodes.map(node => [node.name, node]))
  const leaves: string[] = []
  const visit = (name: string): void => {
    const node = byName.get(name) as VolfileNode
    if (node.subvolumes.length === 0) leaves.push(name)
    for (const child of node.subvolumes) visit(child)
  }
  const top = volfile.nodes.at(-1)
  if (top !== undefined) visit(top.name)
  return [...new Set(leaves)]
}

/**
 * Builds the parent's view of `child`. The child is created first, so a translator may choose its
 * fops in `create` according to its options.
 */
function makeEdge(child: Node, index: number): Subvolume {
  const edge: Record<string, unknown> = {
    name: child.source.name,
    type: child.source.type,
    index,
    leaves: leafNames(child),
    capabilities: bindCapabilities(child),
    brickLink: child.xlator.brickLink,
    lockLink: memberOf(child).xlator.lockLink,
    cacheLink: memberOf(child).xlator.cacheLink,
    fdLink: child.xlator.fdLink,
    batches: child.xlator.batches,
  }
  for (const fop of FOP_NAMES) edge[fop] = bind(child, fop)
  const stepwise: Subvolume['compound'] = (ctx, { steps }) => runSteps(subvolume, ctx, steps)
  edge['compound'] = bindCompound(child) ?? stepwise
  // An object filled key by key is in V8's dictionary mode; a copy of it is not.
  const subvolume = { ...edge } as unknown as Subvolume
  return subvolume
}

/**
 * Finds the translator that takes a whole compound, skipping layers that implement no fop. Returns
 * undefined if a layer in between implements any: it must see the steps one by one.
 */
function bindCompound(child: Node): AnyFop | undefined {
  for (let node: Node | undefined = child; node !== undefined; node = node.children[0]) {
    const { xlator } = node
    if (xlator.compound !== undefined) return xlator.compound.bind(xlator) as AnyFop
    if (node.definition.declines !== undefined) break
    if (node.children.length !== 1 || FOP_NAMES.some(fop => xlator[fop] !== undefined)) break
  }
  return undefined
}

function bindCapabilities(node: Node): () => Capabilities {
  const { xlator, children } = node
  if (xlator.capabilities !== undefined) return xlator.capabilities.bind(xlator)
  return children.length === 1 ? bindCapabilities(children[0] as Node) : () => NO_CAPABILITIES
}

function leafNames(node: Node): string[] {
  if (node.children.length === 0) return [node.source.name]
  return [...new Set(node.children.flatMap(leafNames))]
}

function bind(child: Node, fop: PlainFop): AnyFop {
  for (let node: Node | undefined = child; node !== undefined; node = node.children[0]) {
    const method = node.xlator[fop] as AnyFop | undefined
    if (method !== undefined) return method.bind(node.xlator)
    if (node.definition.declines?.includes(fop) === true) break
  }
  return () => Promise.resolve(failure(Errno.EOPNOTSUPP))
}
