/** The registers of a POSIX file system, and what replies claim about them. */

import { type Gfid, gfidText, type Iatt, type Loc, ROOT_GFID } from '@ashlar/core'
import { type Cells, CELLS_MAX, EMPTY } from './cells.ts'
import type { Claim, Guarantee } from './history.ts'
import type { View } from './registers.ts'

export const YES = 'yes'
/** The one xattr of the workload. */
export const XATTR = 'user.mark'
/** Setting it is a command: it migrates the file, and stores nothing. */
export const MIGRATE_DATA = 'trusted.distribute.migrate-data'

/** The end of a gfid. A client's gfids can share their beginning. */
export function idOf(gfid: Gfid): string {
  return gfidText(gfid).slice(-8)
}

export const ROOT = idOf(ROOT_GFID)

export const Register = {
  /** Holds the id of an object. */
  entry: (directory: string, name: string) => `${directory}/${name}`,
  mode: (id: string) => `${id} mode`,
  owner: (id: string) => `${id} owner`,
  /** Of a symbolic link. */
  target: (id: string) => `${id} target`,
  xattr: (id: string, name: string) => `${id} ${name}`,
  /** Holds a label. A cell beyond the end of the file is empty. */
  cell: (id: string, index: number) => `${id} cell ${index}`,
  /** Holds YES if the file is long enough to have the cell. */
  reach: (id: string, index: number) => `${id} reach ${index}`,
  /** Holds YES if a log has the record. */
  record: (id: string, label: string) => `${id} record ${label}`,
}

export function entryOf({ pargfid, name }: Loc): string {
  return Register.entry(idOf(pargfid), name)
}

export function is(guarantee: Guarantee, register: string, value: string): Claim {
  return { guarantee, refute: view => view.refute(register, value) }
}

export function isTaken(entry: string): Claim {
  const refute = (view: View) => (view.mustBe(entry, EMPTY) ? view.describe(entry) : undefined)
  return { guarantee: 'entries', refute }
}

export function isDeleted(view: View, id: string): boolean {
  return id !== ROOT && view.links(id).least === 0
}

/** The directory has no entries other than `listed`. */
export function hasOnly(directory: string, listed: ReadonlySet<string>): Claim {
  const refute = (view: View) =>
    entriesIn(view, directory)
      .filter(entry => !listed.has(entry))
      .map(entry => view.refute(entry, EMPTY))
      .find(Boolean)
  return { guarantee: 'entries', refute }
}

export function hasEntries(directory: string): Claim {
  const refute = (view: View) =>
    entriesIn(view, directory).every(entry => view.mustBe(entry, EMPTY))
      ? `${directory} is empty`
      : undefined
  return { guarantee: 'errno', refute }
}

/** A listing may repeat a name only if a call has changed that entry meanwhile, or has failed to. */
export function isRepeated(entry: string): Claim {
  const refute = (view: View) => (view.isSettled(entry) ? `${entry} is listed twice` : undefined)
  return { guarantee: 'entries', absence: 'listing', refute }
}

export function ownerOf({ uid, gid }: Pick<Iatt, 'uid' | 'gid'>): string {
  return `${uid}:${gid}`
}

export function attributeClaims(stat: Iatt, cells: Cells): Claim[] {
  if (stat.isEmpty) return []
  const id = idOf(stat.gfid)
  // No call has created the root, so its first attributes are those of an empty register.
  const has = (register: string, value: string, initial: string): Claim => ({
    guarantee: 'attributes',
    refute: view =>
      id === ROOT && value === initial && view.mayBe(register, EMPTY)
        ? undefined
        : view.refute(register, value),
  })
  const owner = has(Register.owner(id), ownerOf(stat), '0:0')
  const mode = has(Register.mode(id), (stat.mode & 0o7777).toString(8), '755')
  if (!stat.isRegular) return stat.isDirectory ? [owner, mode] : [owner]
  const { nlink } = stat
  const refuteLinks = (view: View): string | undefined => {
    const { least, most } = view.links(id)
    return nlink >= least && nlink <= most
      ? undefined
      : `${id} has ${least} to ${most} links, not ${nlink}`
  }
  return [
    owner,
    mode,
    hasSize(id, stat.size / cells.bytes),
    { guarantee: 'links', refute: refuteLinks },
  ]
}

/** `size` is in cells. */
export function hasSize(id: string, size: number): Claim {
  const refute = (view: View): string | undefined => {
    if (!Number.isInteger(size)) return `${id} never had a size of ${size} cells`
    if (view.registers.history.logs.has(id)) {
      const records = recordsOf(view, id)
      const least = records.filter(record => view.mustBe(record, YES)).length
      // A power failure can undo an append and keep its size, which leaves a hole.
      const undone = view.registers.undoneCalls()
      const mayTakeRoom = (record: string): boolean =>
        view.mayBe(record, YES) || undone.some(({ writes }) => writes.has(record))
      const most = records.filter(mayTakeRoom).length
      return size >= least && size <= most
        ? undefined
        : `${id} has ${least} to ${most} records, not ${size}`
    }
    const tooLong = size === 0 ? undefined : view.refute(Register.reach(id, size - 1), YES)
    const reason = tooLong ?? view.refute(Register.reach(id, size), EMPTY)
    return reason && `the size is not ${size} cells: ${reason}`
  }
  return { guarantee: 'size', refute }
}

/** `labels` are the cells from `first` on. `toEnd`: the file ends after them. */
export function hasData(
  id: string,
  first: number,
  labels: readonly string[],
  toEnd: boolean,
): Claim {
  const refute = (view: View): string | undefined => {
    if (view.registers.history.logs.has(id))
      return refuteLog(view, id, labels, toEnd && first === 0)
    const count = toEnd ? CELLS_MAX - first : labels.length
    for (let n = 0; n < count; n++) {
      const reason = view.refute(Register.cell(id, first + n), labels[n] ?? EMPTY)
      if (reason !== undefined) return reason
    }
    return undefined
  }
  return { guarantee: 'data', refute }
}

/** Each append is there once, in its order. Only one that may be missing can have left a hole. */
function refuteLog(
  view: View,
  id: string,
  labels: readonly string[],
  isWhole: boolean,
): string | undefined {
  const present = labels.filter(label => label !== EMPTY).map(label => Register.record(id, label))
  const repeated = present.find((record, at) => present.indexOf(record) !== at)
  if (repeated !== undefined) return `${repeated} is there twice`
  const late = present.find((record, at) =>
    present.slice(0, at).some(earlier => view.registers.isOrdered(record, earlier)),
  )
  if (late !== undefined) return `${late} follows a record that was appended later`
  const missing = recordsOf(view, id).filter(record => !present.includes(record))
  const reason = [
    ...present.map(record => view.refute(record, YES)),
    ...(isWhole ? missing.map(record => view.refute(record, EMPTY)) : []),
  ].find(Boolean)
  const holes = labels.length - present.length
  return reason ?? (holes > missing.length ? `${id} has ${holes} holes` : undefined)
}

function entriesIn(view: View, directory: string): string[] {
  return view.registers.named(Register.entry(directory, ''))
}

function recordsOf(view: View, id: string): string[] {
  return view.registers.named(Register.record(id, ''))
}
