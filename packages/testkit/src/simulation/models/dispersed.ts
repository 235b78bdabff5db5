/** Dispersed and distributed dispersed volumes. */

import { Codec } from '@ashlar/xlators'
import type { MemoryFile } from '../../memory/memory-file.ts'
import type { SimulatedBrick, SimulatedCluster } from '../cluster.ts'
import { isZero } from '../counters.ts'
import type { DispersePlan, Plan } from '../plan.ts'
import { isShared } from '../shared-xattrs.ts'
import { holdsData, type VolumeModel } from '../volume-model.ts'
import { filesOfSet } from './replicated.ts'

/** What all bricks of a set must agree on, a line for each path. */
function describe(file: MemoryFile, path = ''): string[] {
  const xattrs = [...file.xattrs]
    // A counter of zero equals a missing xattr.
    .filter(([name, value]) => isShared(name) && !isZero(value))
    .map(([name, value]) => `${name}=${value.toString('hex')}`)
  const { gfidText, mode, uid, gid, nlink, mtime } = file
  const written = file.isRegular ? `${mtime.sec}.${mtime.nsec}` : ''
  const line = [path || '/', gfidText, mode.toString(8), uid, gid, nlink, written, ...xattrs.sort()]
  const entries = [...file.entries.values()]
  return [line.join(' '), ...entries.flatMap(each => describe(each.file, `${path}/${each.name}`))]
}

export function dispersedModel(plan: Plan, { redundancy }: DispersePlan): VolumeModel {
  const { sets, setSize } = plan
  const codec = new Codec(setSize - redundancy, setSize)
  const bricksOf = (cluster: SimulatedCluster, set: number): SimulatedBrick[] =>
    cluster.bricks.slice(set * setSize, (set + 1) * setSize)

  /** Undefined unless every fragment is the encoding of one content, padded with zeros. */
  function contentOf(bricks: readonly SimulatedBrick[], file: MemoryFile): Buffer | undefined {
    const size = Number(file.xattrs.get('trusted.ec.size')?.readBigUInt64BE() ?? 0)
    const data = Buffer.alloc(Math.ceil(size / codec.stripeBytes) * codec.stripeBytes)
    const fragments = bricks.map(({ disk }) => {
      const pages = [...disk.store.files()].find(each => each.gfid === file.gfid)?.pages
      return pages?.read(0, pages.size)
    })
    if (fragments.some(each => each?.length !== data.length / codec.dataCount)) return undefined
    codec.decode(fragments, data)
    const expected = bricks.map(() => Buffer.alloc(data.length / codec.dataCount))
    codec.encode(data.fill(0, size), expected)
    const intact = expected.every((each, i) => fragments[i]?.equals(each))
    return intact ? data.subarray(0, size) : undefined
  }

  return {
    subvolumes: sets,
    brickLayer: () => undefined,
    setLayer: ({ volume, index, members, daemon }) => ({
      name: `${volume}-disperse-${index}`,
      type: 'cluster/disperse',
      options: { 'iam-self-heal-daemon': daemon ? 'yes' : 'off', ...plan.options },
      subvolumes: members,
    }),
    groupLayers: () => [],
    differences(cluster) {
      const found: string[] = []
      for (let set = 0; set < sets; set++) {
        const bricks = bricksOf(cluster, set)
        const trees = bricks.map(({ disk }) => describe(disk.store.root))
        for (const [i, { name, disk }] of bricks.entries()) {
          const own = trees[i]?.filter(line => trees.some(tree => !tree.includes(line))) ?? []
          found.push(...own.map(line => `${name} has ${line}`))
          if (disk.pending.size > 0) found.push(`${name}: ${disk.pending.size} in the heal index`)
        }
      }
      return found
    },
    stored(cluster) {
      const contents: [string, Buffer][] = []
      const directories: MemoryFile[] = []
      const problems: string[] = []
      for (let set = 0; set < sets; set++) {
        const files = filesOfSet(cluster, set)
        directories.push(...files.filter(file => file.isDirectory))
        for (const file of files.filter(each => holdsData(each) && each.nlink > 0)) {
          const content = contentOf(bricksOf(cluster, set), file)
          if (content === undefined) problems.push(`the fragments of ${file.gfidText} do not match`)
          else contents.push([file.gfidText, content])
        }
      }
      return { contents, directories, problems }
    },
  }
}
