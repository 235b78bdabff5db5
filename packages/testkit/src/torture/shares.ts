/**
 * The step `shares`: an NFS and an SMB client write files and read each other's, while a server's bricks are
 * killed and return, and while the shares' mounts are handed over.
 */

import {
  killGanesha,
  NfsClient,
  smb,
  startGanesha,
  startSamba,
  stopSamba,
} from '../cluster/gateways.ts'
import type { TestServer } from '../cluster/test-pool.ts'
import { eventually, requireNone } from './broken-promise.ts'
import { MOUNT } from './client.ts'
import { FAULTS } from './faults.ts'
import type { Rig, Scene } from './rig.ts'

/** Each client writes at least so many files before, between and after the disturbances. */
const FILES_MIN = 5

interface Gateway {
  put(name: string, text: string): Promise<unknown>
  get(name: string): Promise<string>
}

/** A file is written once, and its text is its path. */
class SharedFiles {
  readonly #directory: string
  readonly #written: string[] = []
  readonly #counts = new Map<Gateway, number>()
  #running = true
  readonly #loops: Promise<unknown>

  constructor(directory: string, gateways: readonly [Gateway, Gateway]) {
    this.#directory = directory
    const [one, other] = gateways
    this.#loops = Promise.all([this.#work('a', one, other), this.#work('b', other, one)])
    // `progress` and `stop` report the failure.
    this.#loops.catch(() => (this.#running = false))
  }

  get paths(): readonly string[] {
    return this.#written
  }

  /** Resolves when each client has written further files. */
  async progress(): Promise<void> {
    const before = new Map(this.#counts)
    await eventually('the clients of shares make progress', async () =>
      [...before]
        .filter(
          ([each, count]) => this.#running && (this.#counts.get(each) ?? 0) < count + FILES_MIN,
        )
        .map(([, count]) => `a client has not come beyond ${count + FILES_MIN} files`),
    )
    if (!this.#running) await this.#loops
  }

  async stop(): Promise<void> {
    this.#running = false
    await this.#loops
  }

  async #work(prefix: string, writer: Gateway, reader: Gateway): Promise<void> {
    for (let n = 0; this.#running; n++) {
      this.#counts.set(writer, n)
      const path = `${this.#directory}/${prefix}${n}`
      await writer.put(path, path)
      this.#written.push(path)
      await eventually('a file of one gateway is whole in the other', async () => {
        const text = await reader.get(path)
        return text === path ? [] : [`${path} has ${JSON.stringify(text)}`]
      })
    }
  }
}

async function nfsGateway(host: TestServer, server: TestServer, volume: string): Promise<Gateway> {
  // One for each loop, because the calls of a client must not overlap.
  const connect = (): Promise<NfsClient> =>
    new NfsClient(host).mount(server, { path: `/${volume}` })
  const [writer, reader] = [await connect(), await connect()]
  return {
    put: (path, text) => writer.call('put', `/${path}`, text),
    get: path => reader.call<string>('get', `/${path}`),
  }
}

function smbGateway(host: TestServer, server: TestServer, volume: string): Gateway {
  const run = (commands: string): Promise<string> =>
    smb(host, `//${server.name}/${volume}`, commands)
  return {
    async put(path, text) {
      await host.sh(`printf %s ${text} > /run/upload`)
      await run(`put /run/upload ${path}`)
    },
    get: path => run(`get ${path} -`),
  }
}

async function killBricks(scene: Scene, files: SharedFiles): Promise<void> {
  const fault = FAULTS['kill-bricks']
  scene.site.outages.push({ victim: scene.victim, at: performance.now() })
  await fault.begin(scene)
  await files.progress()
  await fault.end(scene)
}

/** The workloads' checks know only their own directories, so this step checks and removes its files. */
async function checkAndRemove(rig: Rig, directory: string, files: SharedFiles): Promise<void> {
  const { observer, site } = rig
  const texts = await observer.withMount(site, site.volume, root =>
    observer.host.sh(`cd ${root}; grep -r '' ${directory}`),
  )
  const lines = new Set(texts.split('\n'))
  const missing = files.paths.filter(path => !lines.has(`${path}:${path}`))
  requireNone('a new mount has every file that a gateway has acknowledged', missing)
  await observer.host.sh(`rm -r ${MOUNT}/${directory}`)
}

export async function workThroughShares(scene: Scene): Promise<void> {
  const { rig, site, victim, random } = scene
  const { host } = rig.observer
  const server = random.pick(site.servers.filter(each => each !== victim))
  const directory = rig.uniqueName('shared')
  await host.sh(`mkdir -m 777 ${MOUNT}/${directory}`)
  await site.gluster(`volume share VOL smb on users daemon server ${server.name}`)
  await site.gluster(`volume share VOL nfs on hosts ${host.address} server ${server.name}`)
  await Promise.all([startSamba(server), startGanesha(server)])
  const files = new SharedFiles(directory, [
    await nfsGateway(host, server, site.volume),
    smbGateway(host, server, site.volume),
  ])
  try {
    await files.progress()
    if (site.type.isRedundant) await killBricks(scene, files)
    await files.progress()
    await site.healed()
    await server.sh('ashlar remount --all')
    await files.progress()
  } finally {
    await files.stop()
  }
  await site.gluster('volume share VOL smb off')
  await site.gluster('volume share VOL nfs off')
  await Promise.all([stopSamba(server), killGanesha(server)])
  await checkAndRemove(rig, directory, files)
}
