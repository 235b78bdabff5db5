/** Reads the bricks' disks directly, to compare the bricks of each set and to find the leftovers of heals. */

import { createHash } from 'node:crypto'
import { MDATA_KEY } from '@ashlar/brick'
import { gfidFromBytes, gfidText, hasLinktoMode, LINKTO_KEY, parseGfid } from '@ashlar/core'
import type { ModelInode } from '@ashlar/sys/model'
import { Codec } from '@ashlar/xlators'
import type { SimulatedBrick, SimulatedCluster } from './cluster.ts'

const ASIDE = '/.glusterfs-anonymous-inode'
/** The xattrs that each brick keeps for itself. */
const OWN_XATTRS = /^trusted\.(afr\.|gfid|pgfid|bit-rot\.|glusterfs\.(mdata|quota)|ashlar\.)/
const COUNTERS = /^trusted\.(afr\.|ec\.dirty)/
const BLAME = /^trusted\.afr\.(?!dirty)/
/** The mtime in the xattr `mdata`. */
const MTIME_AT = 25

/** The brick's directory. */
export function rootOf({ disk }: SimulatedBrick): ModelInode {
  return disk.files.root.child('data') as ModelInode
}

/** The volume's objects on a brick, by path. */
export function treeOf(brick: SimulatedBrick): Map<string, ModelInode> {
  const tree = new Map<string, ModelInode>()
  const visit = (path: string, inode: ModelInode): void => {
    tree.set(path || '/', inode)
    for (const name of [...inode.entries.keys()].sort())
      if (name !== '.glusterfs') visit(`${path}/${name}`, inode.child(name) as ModelInode)
  }
  visit('', rootOf(brick))
  return tree
}

/** False for directories and for distribute's linkto files. */
export function holdsData(inode: ModelInode): boolean {
  return inode.isRegular && !(hasLinktoMode(inode) && inode.xattrs.has(LINKTO_KEY))
}

/** The gfids in a brick's heal indices. */
export function pendingHeals(brick: SimulatedBrick): string[] {
  const indices = rootOf(brick).child('.glusterfs')?.child('indices')
  return ['xattrop', 'dirty']
    .flatMap(name => [...(indices?.child(name)?.entries.keys() ?? [])])
    .filter(name => parseGfid(name) !== undefined)
}

/** The volume's objects on a brick, including deleted files that are open. */
export function objectsOf(brick: SimulatedBrick): ModelInode[] {
  const unlinked = rootOf(brick).child('.glusterfs')?.child('unlink')
  const deleted = [...(unlinked?.entries.keys() ?? [])].flatMap(name => unlinked?.child(name) ?? [])
  return [...treeOf(brick).values(), ...deleted]
}

/** The gfids of the objects that blame a replica on this brick. */
export function blamingObjects(brick: SimulatedBrick): string[] {
  return objectsOf(brick)
    .filter(({ xattrs }) => [...xattrs].some(([name, value]) => BLAME.test(name) && !isZero(value)))
    .map(({ xattrs }) => gfidOf(xattrs))
}

/** Everything that is left to heal; empty once the volume has converged. */
export function differences(cluster: SimulatedCluster): string[] {
  const { disperse } = cluster.plan
  const arbiter = cluster.definition.arbiterCount > 0
  if (cluster.sets[0]?.length === 1) return []
  return cluster.sets.flatMap(([first, ...others]) => {
    const set = [first as SimulatedBrick, ...others]
    const compared = others.flatMap(other =>
      compare(first as SimulatedBrick, other, {
        isArbiter: arbiter && other === others.at(-1),
        isFragment: disperse !== undefined,
      }),
    )
    const found = [...compared, ...set.flatMap(leftovers)]
    return found.length > 0 || disperse === undefined ? found : tornFiles(set, disperse.redundancy)
  })
}

/** The names whose gfid handle leads to another inode. A write by gfid would miss them. */
export function strayNames({ bricks }: SimulatedCluster): string[] {
  return bricks.flatMap(brick =>
    [...treeOf(brick)].flatMap(([path, inode]) => {
      const gfid = gfidOf(inode.xattrs)
      const home = rootOf(brick).child('.glusterfs')?.child(gfid.slice(0, 2))
      const handle = home?.child(gfid.slice(2, 4))?.child(gfid) ?? inode
      return inode.isDirectory || handle === inode
        ? []
        : [`${brick.name}: the handle of ${path} leads to another inode (${gfid})`]
    }),
  )
}

/** The locks that bricks still hold, from their statedumps. */
export function heldLocks({ bricks, definition }: SimulatedCluster): string[] {
  return bricks.flatMap(({ name, process }) => {
    const dump = process?.graph.xlator(`${definition.name}-locks`)?.dump?.() ?? {}
    if (dump['locked-inodes'] === 0) return []
    return Object.entries(dump).map(([key, text]) => `${name}: ${key} ${String(text)}`)
  })
}

interface Role {
  /** It stores neither data nor the times of writes. */
  readonly isArbiter: boolean
  readonly isFragment: boolean
}

function compare(one: SimulatedBrick, other: SimulatedBrick, role: Role): string[] {
  const [left, right] = [treeOf(one), treeOf(other)]
  return [...new Set([...left.keys(), ...right.keys()])]
    .filter(path => !path.startsWith(ASIDE))
    .flatMap(path => {
      const [mine, theirs] = [describe(left.get(path), role), describe(right.get(path), role)]
      const aspects = Object.keys({ ...mine, ...theirs }).filter(key => mine[key] !== theirs[key])
      return aspects
        .slice(0, aspects.includes('gfid') ? 1 : undefined)
        .map(
          key =>
            `${path} differs in ${key}: ${one.name} has ${mine[key]}, ${other.name} ${theirs[key]} (${mine['gfid'] ?? theirs['gfid']})`,
        )
    })
}

/** Everything about an object that the bricks of a set must agree on. */
function describe(inode: ModelInode | undefined, role: Role): Record<string, string> {
  if (inode === undefined) return {}
  const { xattrs, isRegular } = inode
  // A counter of zero equals a missing xattr.
  const shared = [...xattrs].filter(([name, value]) => !OWN_XATTRS.test(name) && !isZero(value))
  const hasData = isRegular && !role.isArbiter
  return {
    gfid: gfidOf(xattrs),
    mode: `${inode.mode.toString(8)} ${inode.uid}:${inode.gid}`,
    ...Object.fromEntries(shared.map(([name, value]) => [name, value.toString('hex')])),
    ...(isRegular && { links: String(inode.links) }),
    ...(hasData && holdsData(inode) && { mtime: mtimeOf(inode) }),
    ...(hasData &&
      holdsData(inode) &&
      !role.isFragment && { data: digestOf(inode.content.cached.bytes()) }),
  }
}

/**
 * Changelogs, heal indices and the anonymous inode directory must be empty after healing. Granular
 * index entries may stay: a failed operation cannot tell whether its entry existed before.
 */
function leftovers(brick: SimulatedBrick): string[] {
  const found = pendingHeals(brick).map(gfid => `${gfid} is in the heal index`)
  for (const [path, { xattrs }] of treeOf(brick)) {
    if (path.startsWith(ASIDE) && path.lastIndexOf('/') > 0) found.push(`${path} is put aside`)
    for (const [name, value] of xattrs)
      if (COUNTERS.test(name) && !isZero(value))
        found.push(`${path} has ${name}=${value.toString('hex')} (${gfidOf(xattrs)})`)
  }
  return found.map(text => `${brick.name}: ${text}`)
}

/** The files whose fragments are not the encoding of one content, padded with zeros. */
function tornFiles(set: readonly SimulatedBrick[], redundancy: number): string[] {
  const codec = new Codec(set.length - redundancy, set.length)
  const trees = set.map(treeOf)
  const isIntact = (path: string, { xattrs }: ModelInode): boolean => {
    const size = Number(xattrs.get('trusted.ec.size')?.readBigUInt64BE() ?? 0)
    const data = Buffer.alloc(Math.ceil(size / codec.stripeBytes) * codec.stripeBytes)
    const fragments = trees.map(tree => tree.get(path)?.content.cached.bytes())
    if (fragments.some(each => each?.length !== data.length / codec.dataCount)) return false
    codec.decode(fragments, data)
    const expected = set.map(() => Buffer.alloc(data.length / codec.dataCount))
    codec.encode(data.fill(0, size), expected)
    return expected.every((each, index) => fragments[index]?.equals(each))
  }
  return [...(trees[0] ?? [])]
    .filter(([path, inode]) => holdsData(inode) && !isIntact(path, inode))
    .map(([path]) => `${path} differs in data: its fragments do not match`)
}

/** As clients see it: from the xattr `mdata`, or else from the file system. */
function mtimeOf({ xattrs, mtime }: ModelInode): string {
  const mdata = xattrs.get(MDATA_KEY)
  if (mdata === undefined) return `${mtime.sec} s ${mtime.nsec} ns`
  return `${mdata.readBigUInt64BE(MTIME_AT)} s ${mdata.readBigUInt64BE(MTIME_AT + 8)} ns`
}

export function gfidOf(xattrs: ModelInode['xattrs']): string {
  const gfid = xattrs.get('trusted.gfid')
  return gfid === undefined ? 'none' : gfidText(gfidFromBytes(gfid))
}

function digestOf(data: Buffer): string {
  return `${data.length} bytes ${createHash('md5').update(data).digest('hex').slice(0, 8)}`
}

function isZero(bytes: Buffer): boolean {
  return bytes.every(byte => byte === 0)
}

/** The contents of the files that heals have set aside on a brick. */
export function setAside(brick: SimulatedBrick): string[] {
  const children = (inode: ModelInode | undefined): ModelInode[] =>
    [...(inode?.entries.keys() ?? [])].flatMap(name => inode?.child(name) ?? [])
  return children(rootOf(brick).child('.glusterfs')?.child('set-aside'))
    .flatMap(children)
    .map(({ content }) => content.cached.bytes().toString())
}
