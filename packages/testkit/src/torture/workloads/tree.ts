/**
 * The workload on entries and attributes: hard links, holes, xattrs and names that are not UTF-8. A round
 * changes few directories, so that the others stay quiet for minutes.
 */

import { dirname } from 'node:path'
import { decodeName } from '@ashlar/core'
import { TORN, ZEROS } from '../agent/stamps.ts'
import { requireNone } from '../broken-promise.ts'
import { type Client, MOUNT } from '../client.ts'
import { ABSENT, ANY, exactly, type Facts, violations, type Write } from '../history.ts'
import { describeXattrs, type Entry, inodeFacts, type Tree } from '../scan.ts'
import { FormerNames } from './former-names.ts'
import { type Actor, numbers, type RoundContext, type Workload } from './workload.ts'

const DIRECTORIES = numbers(12).map(n => `d${n}`)
const DIRECTORIES_OF_ACTOR = 2
const NAME_ENDINGS = ['', '', ' 100%\n', 'é'.repeat(100), decodeName(Buffer.from([0xff, 0xc3]))]
/** With the bricks' own xattrs, these fit ext4's one block. */
const XATTR_NAMES = numbers(20).map(n => `user.x${n}`)
const MODES = { file: '644', directory: '755', symlink: '777' } as const

const at = (path: string): string => `${MOUNT}/tree/${path}`

function newEntry(kind: Entry['kind'], stamp: string): Entry {
  const content = kind === 'directory' ? '' : stamp
  return { kind, content, mode: MODES[kind], owner: '0:0', xattrs: 'none', inode: stamp }
}

function treeFacts(tree: Tree): Facts {
  // An interrupted create leaves a file without a stamp.
  const stamped = Object.entries(tree).filter(
    ([, { content }]) => content !== TORN && content !== ZEROS,
  )
  return { ...entryFacts(tree), ...inodeFacts(Object.fromEntries(stamped)) }
}

function entryFacts(tree: Tree): Facts {
  return Object.fromEntries(
    Object.entries(tree).flatMap(([path, { kind, content, mode, xattrs }]) => [
      [`tree/${path}`, `${kind} ${content}`.trim()],
      [`tree/${path} mode`, mode],
      [`tree/${path} xattrs`, xattrs],
    ]),
  )
}

/** One change: `model` edits the expected tree, and `call` the volume. */
interface Change {
  model(tree: Tree): void
  call(): Promise<unknown>
}

interface Choice {
  readonly client: Client
  readonly context: RoundContext
  readonly stamp: string
  /** A path that does not exist. */
  readonly fresh: string
  /** Returns an existing path of one of the kinds. */
  readonly existing: (...kinds: Entry['kind'][]) => string | undefined
  readonly isEmpty: (directory: string) => boolean
}

function move(tree: Tree, from: string, to: string): void {
  for (const [path, entry] of Object.entries(tree)) {
    if (path !== from && !path.startsWith(`${from}/`)) continue
    delete tree[path]
    tree[to + path.slice(from.length)] = entry
  }
}

function updateInode(tree: Tree, path: string, update: Partial<Entry>): void {
  for (const [name, entry] of Object.entries(tree))
    if (entry.inode === tree[path]?.inode) tree[name] = { ...entry, ...update }
}

/** Each returns undefined if it is not possible now. */
const CHANGES: Record<string, (choice: Choice) => Change | undefined> = {
  create({ client, context: { random, isQuiet }, fresh, stamp }) {
    if (isQuiet) return undefined
    const content = { stamp, bytes: 3000, holeBytes: random.pick([0, 300_000]) }
    return {
      model: tree => (tree[fresh] = newEntry('file', stamp)),
      call: () => client.call('create', at(fresh), content),
    }
  },
  mkdir: ({ client, fresh, stamp }) => ({
    model: tree => (tree[fresh] = newEntry('directory', stamp)),
    call: () => client.call('mkdir', at(fresh)),
  }),
  symlink: ({ client, fresh, stamp }) => ({
    model: tree => (tree[fresh] = newEntry('symlink', stamp)),
    call: () => client.call('symlink', stamp, at(fresh)),
  }),
  link({ client, fresh, existing }) {
    const path = existing('file')
    if (path === undefined) return undefined
    return {
      model: tree => (tree[fresh] = tree[path] as Entry),
      call: () => client.call('link', at(path), at(fresh)),
    }
  },
  rename({ client, fresh, existing }) {
    const path = existing('file', 'directory', 'symlink')
    if (path === undefined || fresh.startsWith(`${path}/`)) return undefined
    return {
      model: tree => move(tree, path, fresh),
      call: () => client.call('rename', at(path), at(fresh)),
    }
  },
  unlink({ client, existing }) {
    const path = existing('file', 'symlink')
    if (path === undefined) return undefined
    return { model: tree => delete tree[path], call: () => client.call('unlink', at(path)) }
  },
  rmdir({ client, existing, isEmpty }) {
    const path = existing('directory')
    if (path === undefined || !isEmpty(path)) return undefined
    return { model: tree => delete tree[path], call: () => client.call('rmdir', at(path)) }
  },
  chmod({ client, context, existing }) {
    const [path, mode] = [
      existing('file', 'directory'),
      (0o700 + context.random.integer(0o100)).toString(8),
    ]
    if (path === undefined) return undefined
    return {
      model: tree => updateInode(tree, path, { mode }),
      call: () => client.call('chmod', at(path), mode),
    }
  },
  setXattrs({ client, stamp, existing }) {
    const path = existing('file', 'directory')
    if (path === undefined) return undefined
    const xattrs = describeXattrs(XATTR_NAMES.map(name => `${name}=${stamp}`))
    return {
      model: tree => updateInode(tree, path, { xattrs }),
      call: () => client.call('setXattrs', at(path), XATTR_NAMES, stamp),
    }
  },
}

const ENTRIES_MAX = 24
const REMOVALS = ['unlink', 'rmdir', 'rename']

class TreeActor implements Actor {
  readonly client: Client
  readonly #context: RoundContext
  readonly #tops: readonly string[]
  /** An actor syncs every change or none, so no synced change depends on an unsynced one. */
  readonly #isSynced: boolean
  /** The entries below `#tops`. */
  readonly #tree: Tree
  readonly #formerNames: FormerNames | undefined

  constructor(client: Client, context: RoundContext, tops: readonly string[], tree: Tree) {
    this.client = client
    this.#context = context
    this.#tops = tops
    this.#tree = tree
    this.#isSynced = !context.isQuiet && context.random.chance(0.5)
    this.#formerNames = this.#isSynced ? undefined : new FormerNames(tops, tree)
  }

  async step(): Promise<void> {
    const change = this.#choose()
    const before = { ...this.#tree }
    change.model(this.#tree)
    const [old, facts] = [treeFacts(before), treeFacts(this.#tree)]
    const writes: Record<string, Write> = {}
    for (const key of Object.keys({ ...old, ...facts }))
      if (old[key] !== facts[key])
        writes[key] = { value: facts[key] ?? ABSENT, partial: ANY, isSynced: this.#isSynced }
    for (const key of Object.keys(entryFacts(this.#formerNames?.add(this.#tree) ?? {})))
      writes[key] = { value: ABSENT, partial: ANY, isSynced: false }
    await this.#context.history.record(writes, async () => {
      await change.call()
      if (this.#isSynced) await this.#sync(before)
    })
    await this.client.call('list', at(this.#context.random.pick(this.#tops)))
  }

  /** Syncs each changed entry and its directory. */
  async #sync(before: Tree): Promise<void> {
    const tree = this.#tree
    const changed = Object.keys({ ...before, ...tree }).filter(path => before[path] !== tree[path])
    for (const path of new Set([...changed, ...changed.map(dirname)])) {
      const kind = this.#tops.includes(path) ? 'directory' : tree[path]?.kind
      if (kind === 'file' || kind === 'directory') await this.client.call('fsync', at(path))
    }
  }

  #choose(): Change {
    const { random, newStamp } = this.#context
    const paths = Object.keys(this.#tree)
    const ofKind = (kinds: readonly string[]): string[] =>
      paths.filter(path => kinds.includes(this.#tree[path]?.kind ?? ''))
    const parents = [
      ...this.#tops,
      ...ofKind(['directory']).filter(path => this.#tops.includes(dirname(path))),
    ]
    for (const stamp = newStamp(); ;) {
      const name = random.pick(paths.length < ENTRIES_MAX ? Object.keys(CHANGES) : REMOVALS)
      const change = CHANGES[name]?.({
        client: this.client,
        context: this.#context,
        stamp,
        fresh: `${random.pick(parents)}/${stamp}${random.pick(NAME_ENDINGS)}`,
        existing: (...kinds) => random.pick(ofKind(kinds)),
        isEmpty: directory => !paths.some(path => dirname(path) === directory),
      })
      if (change !== undefined) return change
    }
  }
}

export const tree: Workload = {
  async prepare(client) {
    const expected: Tree = {}
    for (const directory of DIRECTORIES) {
      const path = `${directory}/first`
      await client.call('mkdir', at(directory))
      await client.call('create', at(path), { stamp: path, bytes: 100 })
      expected[directory] = newEntry('directory', directory)
      expected[path] = newEntry('file', path)
    }
    return treeFacts(expected)
  },
  async actors(context) {
    // Hard links stay within a group of directories, so the actors share no inode.
    const groups = context.random.shuffled(numbers(DIRECTORIES.length / DIRECTORIES_OF_ACTOR))
    return Promise.all(
      context.clients.map(async (client, n) => {
        const tops = DIRECTORIES.filter((_, index) => index % groups.length === groups[n])
        const own: Tree = {}
        for (const top of tops)
          for (const [path, entry] of Object.entries(await client.call('scanStamps', at(top))))
            own[`${top}/${path}`] = entry
        const verified = Object.entries(context.facts).filter(([key]) =>
          tops.some(top => key.startsWith(`tree/${top}/`)),
        )
        requireNone(
          'an old mount shows the same tree as a new mount',
          violations(exactly(Object.fromEntries(verified)), entryFacts(own)),
        )
        return new TreeActor(client, context, tops, own)
      }),
    )
  },
  observe: async (client, root) => treeFacts(await client.call('scanStamps', `${root}/tree`)),
}
