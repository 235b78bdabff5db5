/** CsiDriver: the driver's processes on a pool of one server, and the calls that Kubernetes would make. */

import { spawn } from 'node:child_process'
import { closeSync, existsSync, mkdirSync, openSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { CsiClient } from '@ashlar/csi'
import { volumeAt } from '@ashlar/fuse'
import { workerSockets } from '@ashlar/host'
import { ApiPool } from './api-pool.ts'
import { BIN } from './cluster.ts'
import { isAlive, signal } from './processes.ts'
import { until, WAIT_MS } from './until.ts'

export const READ_WRITE_MANY = { mount: {}, accessMode: { mode: 5 } }

type Part = 'controller' | 'node' | 'holder'
type Request<M extends keyof CsiClient> = Parameters<CsiClient[M]>[0]

/** The store `main` is the directory /kubernetes of the volume `gv0`. */
export class CsiDriver implements AsyncDisposable {
  readonly pool: ApiPool
  readonly controller: CsiClient
  readonly node: CsiClient
  /** Of the latest process of each part. */
  readonly pids: Partial<Record<Part, number | undefined>> = {}
  #names = 0

  private constructor(pool: ApiPool, client: (socket: string) => CsiClient) {
    this.pool = pool
    this.controller = client(this.path('controller.sock'))
    this.node = client(this.path('node.sock'))
  }

  static async start(bricks: number, shape: readonly string[] = []): Promise<CsiDriver> {
    // Other tests need not load gRPC.
    const { csiClient } = await import('@ashlar/csi')
    const driver = new CsiDriver(await ApiPool.start(1), csiClient)
    const { pool } = driver
    try {
      await pool.first.volume('gv0', bricks, {}, shape)
      await pool.call('PATCH', '/v1/volumes/gv0/quota', { enabled: true })
      const { token } = await pool.call<{ token: string }>('POST', '/v1/tokens', {
        name: 'csi',
        role: 'quota',
        volume: 'gv0',
      })
      writeFileSync(driver.path('token'), `${token}\n`)
      driver.configure()
      await Promise.all([driver.run('holder'), driver.run('controller'), driver.run('node')])
      return driver
    } catch (error) {
      await driver[Symbol.asyncDispose]()
      throw error
    }
  }

  path(...names: readonly string[]): string {
    return join(this.pool.first.path, ...names)
  }

  log(part: Part): string {
    return readFileSync(this.path('log', `csi-${part}.log`), 'utf8')
  }

  configure(changes: object = {}): void {
    const { first, apiPort, caFile: authorityFile } = this.pool
    const main = {
      servers: [first.host],
      port: first.port,
      apiPort,
      volume: 'gv0',
      tokenFile: this.path('token'),
      authorityFile,
      ...changes,
    }
    writeFileSync(this.path('stores.json'), JSON.stringify({ stores: { main } }))
  }

  /** Starts another process of the part, and waits until it is ready. */
  async run(part: Part): Promise<void> {
    const ready = this.path(`ready-${++this.#names}`)
    const state = `--state=${this.path('state')}`
    const served = [`--socket=${this.path(`${part}.sock`)}`, `--config=${this.path('stores.json')}`]
    const flags = {
      holder: [state],
      controller: served,
      node: [...served, state, '--node-id=node1', `--ready-file=${ready}`],
    }
    const log = openSync(this.path('log', `csi-${part}.log`), 'a')
    this.pids[part] = spawn(join(BIN, 'ashlar'), ['csi', part, ...flags[part]], {
      env: this.pool.first.env,
      stdio: ['ignore', log, log],
    }).pid
    closeSync(log)
    if (part === 'node') await until('the plug-in is ready', WAIT_MS, () => existsSync(ready))
    if (part === 'controller')
      await until('the controller replies', WAIT_MS, () => this.controller.Probe({}))
  }

  /** Kills the part with its children, as the end of its container does. */
  async kill(part: Part): Promise<void> {
    const pid = this.pids[part] as number
    const children = readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8').match(/\d+/g) ?? []
    const pids = [pid, ...children.map(Number)]
    for (const each of pids) signal(each, 'SIGKILL')
    await until(`the ${part} ends`, WAIT_MS, () => !pids.some(isAlive))
  }

  /** The pid of the process that serves a mount. */
  worker(path: string): number | undefined {
    return workerSockets(this.path('state/mounts'), volumeAt(path)?.device ?? '')
      .map(({ pid }) => pid)
      .find(isAlive)
  }

  /** Resolves with the id. */
  async create(
    name: string,
    requiredBytes: number,
    parameters: Record<string, string> = {},
  ): Promise<string> {
    const { volume } = await this.controller.CreateVolume({
      name,
      parameters,
      capacityRange: { requiredBytes },
      volumeCapabilities: [READ_WRITE_MANY],
    })
    return volume?.volumeId ?? ''
  }

  /** Resolves with the staging path. */
  async stage(volumeId: string, more: Request<'NodeStageVolume'> = {}): Promise<string> {
    const request = this.#staging(volumeId)
    mkdirSync(request.stagingTargetPath, { recursive: true })
    await this.node.NodeStageVolume({ ...request, ...more })
    return request.stagingTargetPath
  }

  /** Resolves with the target path. */
  async publish(volumeId: string, more: Request<'NodePublishVolume'> = {}): Promise<string> {
    const request = {
      ...this.#staging(volumeId),
      targetPath: this.path(`pod ${++this.#names}`),
      ...more,
    }
    await this.node.NodePublishVolume(request)
    return request.targetPath
  }

  async unstage(volumeId: string, ...targets: readonly string[]): Promise<void> {
    for (const targetPath of targets) await this.node.NodeUnpublishVolume({ volumeId, targetPath })
    await this.node.NodeUnstageVolume(this.#staging(volumeId))
  }

  async [Symbol.asyncDispose](): Promise<void> {
    // While the holder runs, a call on a mount without a worker would wait.
    signal(this.pids.holder, 'SIGKILL')
    await this.pool[Symbol.asyncDispose]()
  }

  #staging(volumeId: string) {
    return {
      volumeId,
      stagingTargetPath: this.path(`staged-${encodeURIComponent(volumeId)}`),
      volumeCapability: READ_WRITE_MANY,
    }
  }
}
