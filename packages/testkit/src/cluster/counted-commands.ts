/** Counts the round trips that ordinary commands wait for at a kernel mount. */

import { randomBytes } from 'node:crypto'
import { mkdirSync, writeFileSync } from 'node:fs'
import { dirname } from 'node:path'
import type { Cluster } from './cluster.ts'
import { type LinkEnds, LockstepLink, type Traffic } from './lockstep-link.ts'
import type { Mount } from './mount.ts'
import { succeed } from './processes.ts'
import { until } from './until.ts'

/** Longer than the time after a change, or after its start, for which a mount caches only briefly. */
const SETTLE_MS = 3200
/** Longer than the caches of one second. */
const EXPIRY_MS = 1200
const LEAVES_PER_PARENT = 10

export const COUNTED_COMMANDS = [
  'untar',
  'cold ls -lR',
  'cold grep -r',
  'reading files again',
  'rm -rf',
] as const
export type CountedCommand = (typeof COUNTED_COMMANDS)[number]

export interface SourceTree {
  readonly files: number
  /** Directories that contain the files. */
  readonly leaves: number
}

/** Writes files of 1 to 8 KB as `src/aN/bN/fN.c` below `root`, and returns those paths. */
export function writeSourceTree(root: string, { files, leaves }: SourceTree): string[] {
  return Array.from({ length: files }, (_, i) => {
    const leaf = i % leaves
    const path = `src/a${Math.floor(leaf / LEAVES_PER_PARENT)}/b${leaf % LEAVES_PER_PARENT}/f${i}.c`
    mkdirSync(dirname(`${root}/${path}`), { recursive: true })
    writeFileSync(`${root}/${path}`, randomBytes(500 + ((i * 7919) % 3500)).toString('hex'))
    return path
  })
}

/** The number of directories that `writeSourceTree` creates. */
export function directoriesOf({ files, leaves }: SourceTree): number {
  const used = Math.min(files, leaves)
  return 1 + Math.ceil(used / LEAVES_PER_PARENT) + used
}

/** A started volume of a cluster. */
export interface CountedVolume {
  readonly cluster: Cluster
  readonly name: string
  readonly bricks: number
}

/** Mounts of a volume whose traffic crosses one LockstepLink. */
export class CountedMounts implements AsyncDisposable {
  readonly #volume: CountedVolume
  readonly #link = new LockstepLink()
  readonly #flags = ['--xlator-option=*-client-*.remote-host=127.0.0.1']

  private constructor(volume: CountedVolume) {
    this.#volume = volume
  }

  static async open(volume: CountedVolume): Promise<CountedMounts> {
    const { cluster, name, bricks } = volume
    const mounts = new CountedMounts(volume)
    const ports = await Promise.all(
      Array.from({ length: bricks }, (_, i) => cluster.brickPort(name, i + 1)),
    )
    for (const [i, port] of ports.entries()) {
      const relayed = await mounts.#link.relay(cluster.host, port)
      mounts.#flags.push(`--xlator-option=${name}-client-${i}.remote-port=${relayed}`)
    }
    return mounts
  }

  /** A new mount, which has cached nothing. */
  mount(): Promise<Mount> {
    return this.#volume.cluster.mount(this.#volume.name, { words: this.#flags })
  }

  /** Runs a script of bash at the root of `mount`. The other mounts must be idle. */
  count(mount: Mount, script: string): Promise<Traffic> {
    const { cluster, name, bricks } = this.#volume
    const ends: LinkEnds = {
      mount: running(mount.pid, 'the mount'),
      bricks: Array.from({ length: bricks }, (_, i) =>
        running(cluster.brickPid(name, i + 1), `brick ${i + 1}`),
      ),
    }
    return this.#link.count(script, mount.path, ends)
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#link[Symbol.asyncDispose]()
  }
}

/** Unpacks a tree, reads it and removes it. Every command but the second read has a new mount. */
export async function countCommands(
  volume: CountedVolume,
  tree: SourceTree,
): Promise<Record<CountedCommand, Traffic>> {
  const scratch = `${volume.cluster.path}/source`
  writeFileSync(`${scratch}.list`, writeSourceTree(scratch, tree).join('\n'))
  await succeed('tar', ['cf', `${scratch}.tar`, '--sort=name', '-C', scratch, 'src'])
  await using mounts = await CountedMounts.open(volume)

  const writer = await mounts.mount()
  const untar = await mounts.count(writer, `tar xf '${scratch}.tar'`)
  await writer.unmount()
  const [lister, reader, remover] = [
    await mounts.mount(),
    await mounts.mount(),
    await mounts.mount(),
  ]
  await expiry(SETTLE_MS)

  const grep = await mounts.count(reader, 'grep -r absent src || [ $? = 1 ]')
  const read = `xargs cat <'${scratch}.list'`
  await mounts.count(reader, read)
  const expired = expiry(EXPIRY_MS)
  const list = await mounts.count(lister, 'ls -lR src')
  await lister.unmount()
  await expired
  const again = await mounts.count(reader, read)
  await reader.unmount()
  const remove = await mounts.count(remover, 'rm -rf src')
  await remover.unmount()
  return {
    untar,
    'cold ls -lR': list,
    'cold grep -r': grep,
    'reading files again': again,
    'rm -rf': remove,
  }
}

/** The expiry of a cache cannot be observed without renewing it, so the condition is the time. */
function expiry(ms: number): Promise<unknown> {
  const end = performance.now() + ms
  return until('caches expire', 10 * ms, () => performance.now() >= end)
}

function running(pid: number | undefined, what: string): number {
  if (pid === undefined) throw new Error(`${what} is not running`)
  return pid
}
