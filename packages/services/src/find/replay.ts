/** Replay: orders the changed entries into lines, by applying each line to a model of the copy. */

import { type Gfid, type Iatt, ROOT_GFID } from '@ashlar/core'
import type { ChangedEntry } from './history.ts'
import type { Place, Places } from './places.ts'

/** Paths are relative to the volume's root, which is `.`. */
export type FindLine = Readonly<
  { tag: 'NEW' | 'MODIFY' | 'DELETE'; path: string } | { tag: 'RENAME'; path: string; to: string }
>
export type WriteLine = (line: FindLine) => void | Promise<void>

export interface CurrentEntry extends ChangedEntry {
  /** What the volume has under the name now. */
  readonly now: Iatt | undefined
}

interface Slot extends CurrentEntry {
  /** The copy may still have an outdated object under the name. */
  outdated: boolean
  /** `arrived`: the copy has the volume's object under the name. */
  progress: 'waiting' | 'arriving' | 'arrived'
  /** The entries from which and to which an object is renamed. */
  source?: Slot
  target?: Slot
}

/** Longer chains of renames are deleted and listed again. */
const CHAIN_LENGTH_MAX = 1000

export class Replay {
  readonly #places: Places
  readonly #write: WriteLine
  readonly #slots = new Map<string, Slot>()
  readonly #slotsIn = new Map<Gfid, Slot[]>()
  /** Where the copy has a directory, if not at its current place. Null: nowhere, or not known. */
  readonly #moved = new Map<Gfid, Place | null>()
  /** The directories that lines have created. The copy has none of their former entries. */
  readonly #created = new Set<Gfid>()

  constructor(places: Places, entries: readonly CurrentEntry[], write: WriteLine) {
    this.#places = places
    this.#write = write
    for (const entry of entries) {
      const { candidates, certain, now } = entry
      const isHealed = entry.onlyNewBricks && candidates.length === 0 && now?.isDirectory === true
      if (isHealed || (certain && candidates[0] === now?.gfid)) continue
      const outdated =
        candidates.length > 0 || (now?.isDirectory === true && entry.recordedBy !== 'all')
      const slot: Slot = { ...entry, outdated, progress: 'waiting' }
      this.#slots.set(keyOf(entry), slot)
      this.#slotsIn.getOrInsert(slot.parent, []).push(slot)
    }
    this.#pairRenames()
  }

  async run(): Promise<void> {
    const slots = [...this.#slots.values()]
    for (const slot of slots) await this.#arrive(slot, 0)
    // Last, because a renamed object may have been inside. Children come before their parents.
    const paths = slots.flatMap(slot => (slot.outdated ? (this.#pathOf(slot) ?? []) : []))
    for (const path of paths.sort().reverse()) await this.#write({ tag: 'DELETE', path })
  }

  /** After `run`: the path of a current entry, unless a NEW line has named it. */
  keptPath(place: Place): string | undefined {
    const slot = this.#slots.get(keyOf(place))
    const isNew = slot === undefined ? this.#created.has(place.parent) : slot.source === undefined
    return isNew ? undefined : this.#pathOf(place)
  }

  #pairRenames(): void {
    const slots = [...this.#slots.values()]
    const sources = new Map<Gfid, Slot[]>()
    for (const { now } of slots) if (now?.isDirectory === true) this.#moved.set(now.gfid, null)
    for (const slot of slots) {
      const [old] = slot.candidates
      if (old === undefined || !slot.certain) continue
      this.#moved.set(old, slot)
      sources.getOrInsert(old, []).push(slot)
    }
    for (const slot of slots) {
      const source = slot.now && sources.get(slot.now.gfid)?.pop()
      if (source === undefined) continue
      // A directory has no second name. A file's may be in the copy, where a rename onto it does nothing.
      const mayBeLink = slot.now?.isDirectory === false && slot.recordedBy === 'some'
      slot.outdated = slot.candidates.length > 0 || mayBeLink
      slot.source = source
      source.target = slot
    }
  }

  /** Gives the copy the slot's current object. Does nothing while its directory waits for a caller. */
  async #arrive(slot: Slot, depth: number): Promise<void> {
    const { now } = slot
    if (now === undefined || slot.progress !== 'waiting' || depth > CHAIN_LENGTH_MAX) return
    if (!(await this.#settle(slot.parent, depth)) || slot.progress !== 'waiting') return
    slot.progress = 'arriving'
    if (slot.outdated && slot.target !== undefined) await this.#arrive(slot.target, depth + 1)
    const path = this.#pathOf(slot)
    if (path !== undefined) await this.#fill(slot, now, path)
    slot.progress = 'arrived'
  }

  async #fill(slot: Slot, now: Iatt, path: string): Promise<void> {
    if (slot.outdated) await this.#write({ tag: 'DELETE', path })
    this.#vacate(slot)
    const { source } = slot
    const from = source?.outdated === true ? this.#pathOf(source) : undefined
    if (source === undefined || from === undefined) {
      delete slot.source
      slot.progress = 'arrived'
      return this.#create(slot, now, path)
    }
    await this.#write({ tag: 'RENAME', path: from, to: path })
    this.#vacate(source)
    this.#moved.set(now.gfid, slot)
  }

  /** Lists a new object with its tree. The changed entries in that tree get their turn in `run`. */
  async #create(place: Place, { gfid, isDirectory }: Iatt, path: string): Promise<void> {
    await this.#write({ tag: 'NEW', path })
    if (!isDirectory || this.#created.has(gfid)) return
    this.#created.add(gfid)
    this.#moved.set(gfid, place)
    for (const slot of this.#slotsIn.get(gfid) ?? []) this.#vacate(slot)
    for (const { name, stat } of await this.#places.children(gfid, path)) {
      const child = { parent: gfid, name }
      if (!this.#slots.has(keyOf(child))) await this.#create(child, stat, `${path}/${name}`)
    }
  }

  #vacate(slot: Slot): void {
    slot.outdated = false
    const [old] = slot.candidates
    if (old !== undefined && this.#moved.get(old) === slot) this.#moved.set(old, null)
  }

  /** Brings the directory and its ancestors to their current places. False if one of them has to wait. */
  async #settle(directory: Gfid, depth: number): Promise<boolean> {
    const chain = this.#chain(directory, gfid => this.#places.of(gfid)[0])
    for (const place of chain ?? []) {
      const slot = this.#slots.get(keyOf(place))
      if (slot?.progress === 'waiting') await this.#arrive(slot, depth)
      if (slot !== undefined && slot.progress !== 'arrived') return false
    }
    return chain !== undefined
  }

  #pathOf(place: Place): string | undefined {
    const inCopy = (gfid: Gfid): Place | undefined =>
      this.#moved.has(gfid) ? (this.#moved.get(gfid) ?? undefined) : this.#places.of(gfid)[0]
    const chain = this.#chain(place.parent, inCopy)
    return chain && [...chain, place].map(({ name }) => name).join('/')
  }

  /** The entries from the root to the directory. Undefined if they are not known, or form a cycle. */
  #chain(directory: Gfid, placeOf: (gfid: Gfid) => Place | undefined): Place[] | undefined {
    const chain = new Set<Place>()
    for (let at = directory; at !== ROOT_GFID;) {
      const place = placeOf(at)
      if (place === undefined || chain.has(place)) return undefined
      chain.add(place)
      at = place.parent
    }
    return [...chain].reverse()
  }
}

function keyOf({ parent, name }: Place): string {
  return parent + name
}
