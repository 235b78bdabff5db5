/** The graphs of a volume `gv0` in this process, from glusterd's volfiles, on loopback ports. */

import { mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import {
  type AnyXlatorDefinition,
  type Clock,
  parseVolfile,
  systemClock,
  type XlatorDefinition,
  type XlatorSelf,
} from '@ashlar/core'
import { PARTNER_OPTION_PREFIX } from '@ashlar/formats'
import { geteuid, lsetxattr, socketCalls, XATTR_CREATE } from '@ashlar/sys'
import { tcpNetwork } from '@ashlar/transport'
import { isPassive, passThrough } from '@ashlar/xlators'
import { xlators } from '@ashlar/host'
import { until } from './cluster/until.ts'
import { scratchParent } from './scratch.ts'
import { good, TestVolume } from './test-volume.ts'

const UP_MS = 8000

export interface VolumeGraphsOptions {
  readonly clock?: Clock
  /** Further translators, or replacements. */
  readonly definitions?: readonly AnyXlatorDefinition[]
}

export class VolumeGraphs {
  /** A brick without root stores `trusted.*` xattrs under this prefix. */
  readonly xattrPrefix = geteuid() === 0 ? '' : 'user.'
  /** The server's working directory and UUID. */
  readonly place = { workDirectory: mkdtempSync(`${scratchParent()}/ashlar-graphs-`), peer: 'peer' }
  /** For the volume's definition. */
  readonly bricks: {
    hostname: string
    path: string
    id: string
    peer: string
    fsid: string
    extra: []
  }[]
  readonly brickGraphs: TestVolume[] = []
  readonly #clients: TestVolume[] = []
  /** The protocol/client translators of all clients. */
  readonly #connections: XlatorSelf[] = []
  readonly #options: VolumeGraphsOptions

  constructor(count: number, options: VolumeGraphsOptions = {}) {
    this.#options = options
    const { workDirectory, peer } = this.place
    this.bricks = Array.from({ length: count }, (_, i) => ({
      hostname: '127.0.0.1',
      path: `${workDirectory}/${i}`,
      id: `gv0-client-${i}`,
      peer,
      fsid: '1',
      extra: [],
    }))
  }

  /** Starts the bricks, or reconfigures them if they run. */
  async serve(volumeId: string, volfileOf: (index: number) => string): Promise<void> {
    const id = Buffer.from(volumeId.replaceAll('-', ''), 'hex')
    const volfileAt = (index: number): string =>
      this.#withPorts(volfileOf(index)).replace(
        'type protocol/server\n',
        '$&option transport.socket.bind-address 127.0.0.1\n',
      )
    for (const [index, { path }] of this.bricks.entries()) {
      if (this.brickGraphs[index] !== undefined) continue
      mkdirSync(path, { recursive: true })
      lsetxattr(path, `${this.xattrPrefix}trusted.glusterfs.volume-id`, id, XATTR_CREATE)
      this.brickGraphs.push(await this.#start(volfileAt(index), true))
    }
    // The first brick of a pair learns the port of its partner only now.
    for (const [index, { graph }] of this.brickGraphs.entries())
      graph.reconfigure(parseVolfile(volfileAt(index)))
  }

  /** No glusterd names the bricks' ports. Port 1 stands for that of a brick which has yet to start. */
  #withPorts(text: string): string {
    let volfile = text
    for (const [index, { path }] of this.bricks.entries()) {
      const server = this.brickGraphs[index]?.graph.xlator('gv0-server')
      const port = (server as { address?: { port: number } } | undefined)?.address?.port ?? 1
      for (const prefix of ['', PARTNER_OPTION_PREFIX])
        volfile = volfile.replace(
          `option ${prefix}remote-subvolume ${path}\n`,
          `$&option ${prefix}remote-port ${port}\n`,
        )
    }
    return volfile
  }

  /** Starts a client's or a daemon's graph, and waits until it has reached all bricks. */
  async connect(text: string, clientPid?: number): Promise<TestVolume> {
    const client = await this.#start(this.#withPorts(text), false, clientPid)
    this.#clients.push(client)
    await until('all bricks are up', UP_MS, () =>
      this.bricks.every(({ id }) => client.graph.xlator(id)?.dump?.()['ready'] === true),
    )
    // After a power failure the client first compares the bricks.
    await until('the root', UP_MS, async () => good(await client.lookup('/')))
    return client
  }

  /** Runs `work` while all clients take a brick to be down. Its connections stay open. */
  async whileDown(index: number, work: () => Promise<unknown>): Promise<void> {
    // Without a real disconnect, the brick would keep the eager locks that the clients give up.
    const locks = this.brickGraphs[index]?.graph.xlator('gv0-locks')
    await until('the eager locks are released', UP_MS, () => locks?.dump?.()['locked-inodes'] === 0)
    const connections = this.#connections.filter(({ name }) => name === this.bricks[index]?.id)
    for (const self of connections) self.notify({ kind: 'child-down' })
    await work()
    for (const self of connections) self.notify({ kind: 'child-up' })
  }

  /** Stops all graphs and keeps the bricks' directories, which `serve` can serve again. */
  async stopGraphs(): Promise<void> {
    this.#connections.length = 0
    for (const graph of [...this.#clients.splice(0), ...this.brickGraphs.splice(0)])
      await graph.stop()
  }

  async stop(): Promise<void> {
    await this.stopGraphs()
    rmSync(this.place.workDirectory, { recursive: true })
  }

  #start(volfile: string, brick: boolean, clientPid?: number): Promise<TestVolume> {
    const { clock = systemClock, definitions: own = [] } = this.#options
    const skipped = parseVolfile(volfile).nodes.filter(isPassive)
    const client = xlators.get('protocol/client') as XlatorDefinition
    const recorded: AnyXlatorDefinition = {
      ...client,
      create: self => {
        this.#connections.push(self)
        return client.create(self)
      },
    }
    const definitions = [
      ...skipped.map(({ type }) => passThrough(type)),
      ...xlators.values(),
      recorded,
      ...own,
    ]
    const env = { clock, network: tcpNetwork(socketCalls) }
    return TestVolume.start({
      volfile,
      brick,
      env,
      definitions,
      clientPid,
      uuid: crypto.randomUUID(),
    })
  }
}
