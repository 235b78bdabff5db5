/** FeatureVolume: a volume that gets features one by one while its files change, and a model of those files. */

import { createHash, randomBytes } from 'node:crypto'
import * as fs from 'node:fs/promises'
import { runLine } from '@ashlar/cli'
import {
  BIN,
  type Cluster,
  GeoSessionFixture,
  type Mount,
  reservePortBlock,
  succeed,
  WAIT_MS,
} from '@ashlar/testkit'
import { expect } from 'vitest'

const BLOCK_BYTES = 4 * 2 ** 20
const WRITE_BYTES = 5000

/** The digest of each file, by its path. */
type Digests = Record<string, string>
/** Runs when the volume has all its features. */
type Check = () => Promise<unknown>
/** Switches the feature on. */
type Feature = (volume: FeatureVolume) => Promise<Check | void>

const digest = (data: Buffer) => createHash('sha1').update(data).digest('hex')

async function digestsIn(root: string): Promise<Digests> {
  const digests: Digests = {}
  for (const path of await fs.readdir(root, { recursive: true }))
    if ((await fs.stat(`${root}/${path}`)).isFile())
      digests[path] = digest(await fs.readFile(`${root}/${path}`))
  return digests
}

/** A process for each command would cost more than the daemons do. */
async function runHere({ env }: Cluster, words: readonly string[]): Promise<string> {
  let [output, errors] = ['', '']
  const print = (text: string) => void (output += text)
  const err = (text: string) => void (errors += `${text}\n`)
  const terminal = {
    print,
    out: (text: string) => print(`${text}\n`),
    err,
    readLine: () => undefined,
  }
  if ((await runLine(['--mode=script', ...words], terminal, env)) === 0) return output
  throw new Error(`gluster ${words.join(' ')}: ${output}${errors}`)
}

const option =
  (words: string): Feature =>
  async volume => {
    await volume.gluster(`volume set gv0 ${words}`)
    await volume.remount()
  }

const forbidding =
  (key: string): Feature =>
  async volume => {
    await option(`${key} on`)(volume)
    return () => expect(fs.rm(`${volume.path}/${volume.newest}`)).rejects.toThrow(/EROFS/)
  }

export const FEATURES: Readonly<Record<string, Feature>> = {
  'striped volume': async volume => {
    expect(await volume.gluster('volume info gv0')).toContain('Stripe')
  },
  'features.shard': async volume => {
    await option('features.shard on features.shard-block-size 4MB')(volume)
    volume.wantsImage = true
    return async () =>
      expect(await volume.onBricks('.shard')).toContainEqual(expect.stringMatching(/\.1$/))
  },
  'features.worm': forbidding('features.worm'),
  'features.worm-file-level': forbidding(
    'features.default-retention-period 86400 features.worm-file-level',
  ),
  'features.read-only': forbidding('features.read-only'),
  'storage.gfid2path off': async volume => {
    await option('storage.gfid2path off')(volume)
    volume.wantsImage = true
  },
  'features.uss': option('features.uss on'),
  async quota(volume) {
    await volume.gluster('volume quota gv0 enable')
    await volume.gluster('volume quota gv0 limit-usage / 1GB')
    const used = async () =>
      Number(/<used_space>(\d+)/.exec(await volume.gluster('volume quota gv0 list --xml'))?.[1])
    return () =>
      expect
        .poll(used, { timeout: WAIT_MS })
        .toBeGreaterThanOrEqual(Object.keys(volume.digests).length * WRITE_BYTES)
  },
  async bitrot(volume) {
    await volume.gluster('volume bitrot gv0 enable')
    await volume.gluster('volume bitrot gv0 signing-time 1')
    return async () => {
      await volume.gluster('volume bitrot gv0 scrub ondemand')
      await volume.gluster('volume check gv0')
    }
  },
  async snapshots(volume) {
    const take = async (name: string): Promise<Check> => {
      const { digests } = volume
      await volume.gluster(`snapshot create ${name} gv0 no-timestamp`)
      return async () => {
        await volume.gluster(`snapshot activate ${name}`)
        const read = () => digestsIn(`${volume.path}/.snaps/${name}`)
        await expect.poll(read, { timeout: WAIT_MS }).toEqual(digests)
      }
    }
    const first = await take('first')
    return async () => {
      for (const check of [first, await take('last')]) await check()
    }
  },
  async glusterfind(volume) {
    const { path, env } = volume.cluster
    const [list, copy] = [`${path}/list`, `${path}/backup`]
    const find = (verb: string, ...words: string[]) =>
      succeed(`${BIN}/glusterfind`, [verb, 'nightly', 'gv0', ...words], { env })
    const backUp = async (...flags: string[]) => {
      await find('pre', list, ...flags)
      for (const line of (await fs.readFile(list, 'utf8')).split('\n').filter(Boolean)) {
        const [tag, name, target] = line.split(' ')
        const [from, to] = [`${volume.path}/${name}`, `${copy}/${name}`]
        if (tag === 'RENAME') await fs.rename(to, `${copy}/${target}`)
        else if (tag === 'DELETE') await fs.rm(to, { recursive: true, force: true })
        else if ((await fs.stat(from)).isDirectory()) await fs.mkdir(to, { recursive: true })
        else await fs.writeFile(to, await fs.readFile(from))
      }
      await find('post')
      expect(await digestsIn(copy)).toEqual(volume.digests)
    }
    await Promise.all([fs.mkdir(copy), find('create'), volume.remount()])
    await backUp('--full')
    return backUp
  },
  'geo-replication primary': async volume => {
    await volume.cluster.volume('downstream', 1)
    const session = await volume.replicate('gv0', 'downstream', [])
    return async () => {
      await session.sync(WAIT_MS)
      expect(await digestsIn((await volume.cluster.mount('downstream')).path)).toEqual(
        volume.digests,
      )
    }
  },
  'geo-replication secondary': async volume => {
    await volume.cluster.volume('upstream', 1)
    // The volume keeps the files that it has.
    const session = await volume.replicate('upstream', 'gv0', ['config ignore-deletes true'])
    volume.follow(session, await volume.cluster.mount('upstream'))
  },
  async secure(volume) {
    await volume.gluster('volume secure gv0 on')
    await volume.remount()
    return () => expect(volume.cluster.mount('gv0')).rejects.toThrow()
  },
  async rebalance(volume) {
    await volume.gluster(`volume add-brick gv0 ${volume.newBricks()} force`)
    await volume.gluster('volume rebalance gv0 start --wait')
  },
}

export class FeatureVolume {
  readonly cluster: Cluster
  readonly enabled: string[] = []
  /** The next change creates a file of two blocks. */
  wantsImage = true
  /** The path of the last small file. */
  newest = ''
  readonly #width: number
  readonly #bricks: string[] = []
  readonly #files = new Map<string, Buffer>()
  readonly #checks: Check[] = []
  /** The files that the next change overwrites, and those that it renames and deletes. */
  #images: string[] = []
  #small: string[] = []
  #mount: Mount | undefined
  #upstream: { session: GeoSessionFixture; mount: Mount } | undefined
  #api: Promise<unknown> | undefined

  private constructor(cluster: Cluster, width: number) {
    this.cluster = cluster
    this.#width = width
    cluster.command = (...words) => runHere(cluster, words)
  }

  /** `type` is empty, or words such as `replica 2`. */
  static async create(cluster: Cluster, type: string): Promise<FeatureVolume> {
    const volume = new FeatureVolume(cluster, Number(type.split(' ')[1] ?? 1))
    await fs.mkdir(`${cluster.path}/bricks`)
    await volume.gluster(`volume create gv0 ${type} ${volume.newBricks()} force`)
    await volume.gluster('volume set gv0 cluster.min-free-disk 1%')
    await volume.gluster('volume start gv0')
    await fs.writeFile(
      `${cluster.path}/client.pem`,
      await volume.gluster('client create tester gv0'),
      { mode: 0o600 },
    )
    await volume.remount()
    await volume.#change()
    return volume
  }

  get path(): string {
    return (this.#mount as Mount).path
  }

  get digests(): Digests {
    return Object.fromEntries([...this.#files].map(([path, data]) => [path, digest(data)]))
  }

  gluster(words: string): Promise<string> {
    return this.cluster.command(...words.split(/ +/))
  }

  newBricks(): string {
    const { cluster } = this
    const paths = Array.from({ length: this.#width }, (_, n) =>
      cluster.brickPath('gv0', this.#bricks.length + n),
    )
    this.#bricks.push(...paths)
    return paths.map(path => `${cluster.host}:${path}`).join(' ')
  }

  /** The entries of a directory on those bricks that have it. */
  async onBricks(directory: string): Promise<string[]> {
    const listings = this.#bricks.map(path => fs.readdir(`${path}/${directory}`).catch(() => []))
    return (await Promise.all(listings)).flat()
  }

  /** A new mount has the latest volfile, and nothing cached. */
  async remount(): Promise<void> {
    await this.#mount?.unmount()
    const words = [`--credentials=${this.cluster.path}/client.pem`]
    this.#mount = await this.cluster.mount('gv0', { words })
  }

  async replicate(
    from: string,
    to: string,
    settings: readonly string[],
  ): Promise<GeoSessionFixture> {
    const { cluster } = this
    await (this.#api ??= this.gluster(`api enable port ${await reservePortBlock()}`))
    const session = new GeoSessionFixture({ cluster, volume: from }, { cluster, volume: to })
    await session.pair()
    for (const words of ['create force', ...settings, 'start'])
      await session.run(...words.split(' '))
    await session.sync(WAIT_MS)
    return session
  }

  /** Later changes are made on this primary. */
  follow(session: GeoSessionFixture, mount: Mount): void {
    this.#upstream = { session, mount }
    this.#images = []
    this.#small = []
    this.wantsImage = true
  }

  async enable(name: string): Promise<void> {
    const check = await FEATURES[name](this)
    if (check !== undefined) this.#checks.push(check)
    this.enabled.push(name)
    await this.#change()
  }

  async verify(): Promise<void> {
    await this.remount()
    expect(await digestsIn(this.path)).toEqual(this.digests)
    for (const check of this.#checks) await check()
  }

  /** Makes every kind of change that the features allow. */
  async #change(): Promise<void> {
    if (this.#upstream === undefined && this.enabled.includes('features.read-only')) return
    const root = this.#upstream?.mount.path ?? this.path
    const directory = `step-${this.enabled.length}`
    const retains = this.enabled.some(name => name.startsWith('features.worm'))
    await fs.mkdir(`${root}/${directory}`)
    if (!retains) await this.#changeOldFiles(root, directory)
    if (this.wantsImage) {
      this.wantsImage = false
      this.#images.push(`${directory}/image`)
      await this.#write(root, `${directory}/image`, BLOCK_BYTES)
    }
    this.#small = [`${directory}/one`, `${directory}/two`]
    for (const path of this.#small) {
      await this.#write(root, path, 0)
      if (retains) await fs.chmod(`${root}/${path}`, 0o444)
      this.newest = path
    }
    await this.#upstream?.session.sync(WAIT_MS)
  }

  async #changeOldFiles(root: string, directory: string): Promise<void> {
    for (const path of this.#images) await this.#write(root, path, BLOCK_BYTES)
    const [renamed, deleted] = this.#small
    if (renamed === undefined) return
    await fs.rename(`${root}/${renamed}`, `${root}/${directory}/moved`)
    this.#files.set(`${directory}/moved`, this.#files.get(renamed) as Buffer).delete(renamed)
    if (this.#upstream !== undefined) return
    await fs.rm(`${root}/${deleted}`)
    this.#files.delete(deleted)
  }

  async #write(root: string, path: string, offset: number): Promise<void> {
    const data = randomBytes(WRITE_BYTES)
    await using file = await fs.open(`${root}/${path}`, this.#files.has(path) ? 'r+' : 'wx')
    await file.write(data, 0, WRITE_BYTES, offset)
    await file.sync()
    this.#files.set(path, Buffer.concat([Buffer.alloc(offset), data]))
  }
}
