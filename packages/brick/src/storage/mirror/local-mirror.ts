/** LocalMirror: a session whose destination is a directory on the source's file system. */

import { type Env, type Gfid, gfidText, LOST_AND_FOUND, type Range, ROOT_GFID } from '@ashlar/core'
import { UNKNOWN_LOSS } from '@ashlar/formats'
import * as sys from '@ashlar/sys'
import type { Throttle } from '../../throttle.ts'
import { gfidFrom, locate, must, openFile, statOf } from '../disk.ts'
import { isRegular } from '../posix/brick.ts'
import { VOLUME_ID_KEY } from '../posix/setup.ts'
import type { Tree } from '../posix/tree.ts'
import { removeTree } from '../remove-tree.ts'
import { readAttributes, writeAttributes } from './attributes.ts'
import type { ChangeFeed } from './change-feed.ts'
import {
  type Attributes,
  type Commands,
  type EntryResult,
  type Handlers,
  INDEX_KINDS,
  type Send,
} from './commands.ts'
import { Destination } from './destination.ts'
import { copyRange } from './local-copy.ts'
import type { ObjectCopy } from './object-copy.ts'
import { rangesOf } from './pending-changes.ts'
import { Session } from './session.ts'

/** The mirror lets the brick's fops run after this much work. */
const SLICE_MS = 4
const PURGED_PER_COMMAND = 32
/** The time slices already limit the load of small files. */
const THROTTLED_BYTES_MIN = 256 * 1024

/** The target was a complete mirror of this source once. */
export interface EarlierMirror {
  /** It has every change before this second. */
  readonly since: number
  /** A file of the target with a later ctime has been changed since. */
  readonly completed: Pick<sys.Stat, 'ctime' | 'ctimeNsec'>
}

/** The state of a regular file, and where its data has changed. */
export interface FileChange {
  readonly gfid: Gfid
  readonly size: number
  readonly attributes: Attributes
  readonly ranges: readonly Range[]
}

export interface LocalMirrorDeps {
  readonly env: Env
  readonly source: Tree
  readonly target: Tree
  readonly feed?: ChangeFeed
  /** For the data of the first crawl. */
  readonly throttle?: Throttle | undefined
  readonly earlier?: EarlierMirror | undefined
  /** The source's `Custody.timesLostAt`. Without it, no file of an earlier mirror is kept. */
  readonly timesLostAt?: number
  /** Called before each step, with the bytes that it is about to copy. Throws to end the mirror. */
  step(bytes: number): void
  /** Called before an object's attributes are read. */
  willRead?(gfid: Gfid): void
  /** Returns true if the caller copies the file later. */
  defer?(change: FileChange): boolean
  /** Called after the copy of a regular file that was not deferred. */
  copied?(gfid: Gfid): Promise<void>
  /** Called when a file's data cannot be copied. Returns true if the caller deals with the file. */
  excuses?(gfid: Gfid): Promise<boolean>
}

export class LocalMirror {
  readonly session: Session
  readonly destination: Destination
  /** Clients are waiting, so deletions are put off. */
  hurried = false
  readonly #deps: LocalMirrorDeps
  readonly #handlers: Omit<Handlers, 'checkpoint' | 'seal'>
  #sliceEnd = 0

  constructor(deps: LocalMirrorDeps) {
    const { env, source, target, feed, throttle, earlier } = deps
    this.#deps = deps
    this.destination = new Destination(target, env.random, () => deps.step(0))
    const { namespace, handlers } = this.destination
    this.#handlers = {
      ...handlers,
      begin: () => earlier?.since ?? 0,
      entries: args => this.#entries(args),
      clearIndices: async args => {
        // The command blocks the brick's thread, and an index from a heal can list every file.
        for (const kind of INDEX_KINDS)
          await removeTree(`${target.root}/.glusterfs/indices/${kind}`)
        return handlers.clearIndices(args, undefined)
      },
      purge: () => this.hurried || namespace.purge(PURGED_PER_COMMAND),
    }
    namespace.open()
    this.session = new Session({
      env,
      tree: source,
      timesLostAt: deps.timesLostAt ?? UNKNOWN_LOSS,
      feed,
      throttle,
      send: this.send,
      copy: copy => this.#copy(copy),
      local: true,
    })
  }

  readonly send: Send = async (name, args, data) => {
    await this.pace()
    return (this.#handlers as Handlers)[name](args, data)
  }

  /** Deletes the objects that have lost their entries. */
  async purge(): Promise<void> {
    this.hurried = false
    while (!(await this.send('purge', {})));
  }

  async finish(): Promise<void> {
    await this.purge()
    this.destination.namespace.close()
  }

  /** Does nothing if the target lacks the object. The target's root keeps its volume id. */
  setAttributes(gfid: Gfid, attributes: Attributes): void {
    const { target } = this.#deps
    const object = locate(target, gfid)
    const kept = gfid === ROOT_GFID ? VOLUME_ID_KEY : undefined
    if (object !== undefined) writeAttributes(target, object, attributes, kept)
  }

  /** Opens a file of the target, and gives it this size. Undefined if the target lacks it. */
  openTarget(gfid: Gfid, size: number): number | undefined {
    const { target } = this.#deps
    const path = target.handles.path(gfid)
    const stat = statOf(sys.AT_FDCWD, path)
    if (stat === undefined) return undefined
    const fd = openFile(target, path, sys.O.RDWR)
    const result = stat.size === size ? 0 : sys.ftruncate(fd, size)
    if (result < 0) sys.close(fd)
    must(result, 'set the size of a file')
    return fd
  }

  /** Call before each step. */
  async pace(): Promise<void> {
    const { clock } = this.#deps.env
    if (clock.monotonic() >= this.#sliceEnd) {
      await sys.nextTurn()
      this.#sliceEnd = clock.monotonic() + SLICE_MS
    }
    this.#deps.step(0)
  }

  #entries({ directory, entries }: Commands['entries'][0]): readonly EntryResult[] | null {
    const { target, earlier } = this.#deps
    const parent = gfidFrom(directory)
    const kept = entries.map(
      // A file system's own directory is no part of the volume.
      ({ name, object }) => parent === ROOT_GFID && name === LOST_AND_FOUND && object === undefined,
    )
    const untouched = entries.map(({ object }) => {
      if (earlier === undefined || object === undefined) return false
      const stat = statOf(sys.AT_FDCWD, target.handles.path(gfidFrom(object.gfid)))
      const { ctime, ctimeNsec } = earlier.completed
      return stat !== undefined && (stat.ctime - ctime || stat.ctimeNsec - ctimeNsec) < 0
    })
    const applied = this.destination.namespace.apply(
      parent,
      entries.filter((_, n) => kept[n] !== true),
    )
    if (applied === null) return null
    const results = applied.values()
    return entries.map((_, n): EntryResult => {
      const result = kept[n] === true ? undefined : results.next().value
      if (result === undefined) return { outcome: 'removed' }
      return result.outcome === 'existed' && !untouched[n] ? { ...result, stamp: '' } : result
    })
  }

  async #copy({ gfid, change, throttle, progress }: ObjectCopy): Promise<void> {
    await this.pace()
    const deps = this.#deps
    deps.willRead?.(gfid)
    const object = locate(deps.source, gfid)
    if (object === undefined) return void this.#handlers.remove({ gfid: gfidText(gfid) }, undefined)
    const attributes = readAttributes(deps.source, object)
    const { mode, size } = object.stat
    if (!isRegular(mode)) return this.setAttributes(gfid, attributes)
    const ranges = rangesOf(change)
      .map(([start, end]): Range => [start, Math.min(end, size)])
      .filter(([start, end]) => start < end)
    if (deps.defer?.({ gfid, size, attributes, ranges }) === true) return
    const target = this.openTarget(gfid, size)
    if (target === undefined) return
    let source: number | undefined
    try {
      if (ranges.length > 0) source = openFile(deps.source, object.path, sys.O.RDONLY)
      const step = (bytes: number): void => {
        deps.step(bytes)
        progress?.(bytes)
      }
      for (const range of ranges) {
        const slowed = size > THROTTLED_BYTES_MIN ? throttle : undefined
        await copyRange({ source: source as number, target, step, throttle: slowed }, range)
      }
    } catch (error) {
      if ((await deps.excuses?.(gfid)) === true) return
      throw error
    } finally {
      if (source !== undefined) sys.close(source)
      sys.close(target)
    }
    this.setAttributes(gfid, attributes)
    await deps.copied?.(gfid)
  }
}
