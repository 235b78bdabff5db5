/**
 * SimulatedMount: the kernel's model of one machine, and the processes that serve its mount with the real bridge.
 * It takes the part of host/src/mount-process.ts, and a handover runs the product's own steps.
 */

import { type Env, type Graph, haltOnAssertion } from '@ashlar/core'
import { allowsLongCaching, FuseBridge } from '@ashlar/fuse'
import {
  MountControl,
  type MountStatus,
  type Served,
  type Succession,
  Takeover,
} from '@ashlar/host'
import type { Kernel } from '../../kernel/kernel.ts'
import { GraphProcess, type GraphProcessOptions } from '../graph-process.ts'
import { SimulatedChannel } from './channel.ts'
import type { MountPlan } from './habits.ts'

const SUCCESSION: Succession = {
  program: ['node', 'glusterfs'],
  socketDirectory: '',
  recover: false,
  launch: () => {
    throw new Error('the simulator starts each successor itself')
  },
}

export class SimulatedMount {
  readonly kernel: Kernel
  readonly #plan: MountPlan
  readonly #options: GraphProcessOptions
  #worker: Worker
  #successor: Worker | undefined
  #volfile = ''

  constructor(kernel: Kernel, plan: MountPlan, options: GraphProcessOptions) {
    this.kernel = kernel
    this.#plan = plan
    this.#options = options
    this.#worker = new Worker(kernel, plan, options)
  }

  /** The one that serves now. */
  get process(): GraphProcess {
    return this.#worker.process
  }

  /** It serves, and no handover is running. */
  get isSteady(): boolean {
    return this.#worker.control !== undefined && this.#successor === undefined
  }

  /** Resolves when the volfile is in effect. */
  async apply(volfile: string): Promise<void> {
    this.#volfile = volfile
    await Promise.all([this.#worker, this.#successor ?? []].flat().map(each => each.apply(volfile)))
  }

  /** Call it when the graph is up. */
  async start(): Promise<void> {
    this.#worker.startBridge(undefined)
    await this.kernel.mount()
  }

  /** Returns the reason if the handover fails. The old process then serves on. */
  async handOver(): Promise<string | undefined> {
    const old = this.#worker
    const next = new Worker(this.kernel, this.#plan, this.#options)
    const { env } = next.process
    const channel = new SimulatedChannel(env.clock)
    const graph = (): Graph => next.process.graph
    this.#successor = next
    void old.control?.serve(channel)
    try {
      await next.apply(this.#volfile)
      const takeover = new Takeover(env, channel, await channel.call('status', {}))
      await next.process.whenUp()
      await takeover.awaitBricks(graph)
      await takeover.complete(next.startBridge(takeover.previous), graph)
      this.#worker = next
      void old.served?.bridge.closed.then(() => old.exit())
      return undefined
    } catch (error) {
      haltOnAssertion(env, error)
      if (error instanceof TypeError) throw error
      channel.close()
      void next.exit()
      return (error as Error).message
    } finally {
      this.#successor = undefined
    }
  }
}

/** One process of the mount. */
class Worker {
  readonly process: GraphProcess
  served: Served | undefined
  control: MountControl | undefined
  readonly #kernel: Kernel
  readonly #plan: MountPlan
  readonly #stopping: Promise<void>
  #markStopping: () => void = () => {}
  #hasExited = false

  constructor(kernel: Kernel, plan: MountPlan, options: GraphProcessOptions) {
    const { clock } = options.env
    const after: Env['clock']['after'] = (ms, action) =>
      clock.after(ms, () => void (this.#hasExited || action()))
    this.#kernel = kernel
    this.#plan = plan
    this.#stopping = new Promise(resolve => (this.#markStopping = resolve))
    this.process = new GraphProcess({
      ...options,
      env: { ...options.env, clock: { ...clock, after } },
      process: {
        ...options.process,
        name: 'fuse',
        watchesChanges: allowsLongCaching(plan.options),
        isKilled: pid => kernel.processes.get(pid)?.isKilled === true,
      },
      onEvent: event => this.served?.bridge.graphEvent(event),
      onSwitch: async next => this.served?.bridge.switchGraph(next),
    })
  }

  apply(volfile: string): Promise<void> {
    return Promise.race([this.process.apply(volfile), this.#stopping])
  }

  startBridge(previous: MountStatus | undefined): Served {
    const { env } = this.process
    const graph = (): Graph => this.process.graph
    const device = this.#kernel.openDevice(env.clock)
    // Simulated time stands still during a busy poll.
    const options = { ...this.#plan.options, linger: false }
    const bridge = new FuseBridge({
      device,
      graph: graph(),
      env,
      options,
      inherits: previous !== undefined,
    })
    const served = { bridge, device, ledger: undefined }
    const bricks = (): string[] =>
      [...graph().xlators()].flatMap(({ name, xlator }) =>
        xlator.isConnected?.() === true ? name : [],
      )
    this.served = served
    this.control = new MountControl({
      env,
      succession: SUCCESSION,
      served,
      previous,
      graph,
      connections: () => ({ bricks: bricks(), servers: [] }),
    })
    return served
  }

  async exit(): Promise<void> {
    this.#markStopping()
    await this.process.stop()
    this.#hasExited = true
  }
}
