/** Where distribute has put the files, read from the bricks' disks. */

import type { ModelInode } from '@ashlar/sys/model'
import type { SimulatedBrick, SimulatedCluster } from './cluster.ts'
import { gfidOf, holdsData, objectsOf, treeOf } from './stored.ts'

export interface Placement {
  /** Ends the period that the other methods describe. Until then they return false. */
  end(): void
  /** A regular file has had its data on the same sets at the start and at the end. */
  readonly stays: (id: string) => boolean
  /** Also, no part of the file and no linkto file has been on this set. */
  staysOff(id: string, set: readonly SimulatedBrick[]): boolean
}

interface Place {
  readonly set: readonly SimulatedBrick[]
  readonly isData: boolean
}

export function watchPlacement(cluster: SimulatedCluster): Placement {
  const isSharded = cluster.definition.options.has('features.shard')
  const before = placesOf(cluster)
  let after = new Map<string, Place[]>()
  const dataOf = (places: readonly Place[] = []): string =>
    [...new Set(places.flatMap(({ set, isData }) => (isData ? set[0]?.name : [])))].join()
  const stays = (id: string): boolean =>
    dataOf(before.get(id)) !== '' && dataOf(before.get(id)) === dataOf(after.get(id))
  return {
    end: () => void (after = placesOf(cluster)),
    stays,
    staysOff: (id, [first]) =>
      !isSharded &&
      stays(id) &&
      [before, after].every(places => places.get(id)?.every(({ set }) => set[0] !== first)),
  }
}

/**
 * What the subvolumes must agree on when all changes have ended: a path names one object, a file has its data on
 * one subvolume, and a shard has its file. Each conflict comes with the names and ids of its objects.
 */
export function conflicts(cluster: SimulatedCluster): { text: string; subjects: string[] }[] {
  const width = cluster.plan.stripe?.count ?? 1
  const trees = cluster.sets.flatMap(([first], index) =>
    index % width === 0 ? [treeOf(first as SimulatedBrick)] : [],
  )
  const objects = trees.flatMap((tree, subvolume) =>
    [...tree]
      .filter(([, inode]) => !inode.isRegular || holdsData(inode))
      .map(([path, inode]) => ({ path, subvolume, inode, id: idOfInode(inode) })),
  )
  return objects.flatMap(({ path, subvolume, inode, id }) => {
    const base = /^\/\.shard\/[\w-]+(\w{8})\.\d+$/.exec(path)?.[1]
    if (base !== undefined && !objects.some(each => each.id === base))
      return { text: `${path} is a shard of no file`, subjects: [base] }
    const other = objects.find(
      each =>
        each.subvolume > subvolume &&
        (each.path === path ? each.id !== id || !inode.isDirectory : each.id === id),
    )
    if (other === undefined) return []
    return {
      text: `subvolume ${subvolume} has ${path} (${id}), and subvolume ${other.subvolume} has ${other.path} (${other.id})`,
      subjects: [base ?? id, other.id, ...[path, other.path].map(each => each.replace(/.*\//, ''))],
    }
  })
}

function placesOf({ sets }: SimulatedCluster): Map<string, Place[]> {
  const places = new Map<string, Place[]>()
  for (const set of sets)
    for (const inode of set.flatMap(objectsOf)) {
      if (!inode.isRegular) continue
      const id = idOfInode(inode)
      places.set(id, [...(places.get(id) ?? []), { set, isData: holdsData(inode) }])
    }
  return places
}

/** As the oracle names an object. */
function idOfInode({ xattrs }: ModelInode): string {
  return gfidOf(xattrs).slice(-8)
}
