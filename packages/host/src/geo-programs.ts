/** The two processes of geo-replication, as programs of a JobProcess. */

import { rmSync } from 'node:fs'
import { delay, type Graph, SpecialPid } from '@ashlar/core'
import {
  GeoReceiver,
  GeoWorker,
  type GeoWorm,
  type WorkerSettings,
  type WorkerStatus,
} from '@ashlar/services'
import { listenForControl } from './control-socket.ts'
import type { JobProgram } from './job-process.ts'
import { tunnelNetwork, type TunnelSettings } from './tunnel.ts'

export const GEO_WORKER_PROCESS = 'geo-replication'
export const GEO_RECEIVER_PROCESS = 'geo-receiver'

const POLL_MS = 100
/** A worker that connects earlier would find the bricks down. */
const CONNECT_MS_MAX = 3000

export interface GeoWorkerJob {
  readonly settings: WorkerSettings
  readonly tunnel: TunnelSettings
  /** Another server takes over when this one's glusterd is down, so the worker must then exit. */
  readonly leaseMs: number | null
}

export interface GeoReceiverJob {
  /** glusterd relays the workers' connections to this unix socket. */
  readonly socket: string
  readonly worm?: GeoWorm | undefined
  /** Names the receiver's undo log. */
  readonly epoch?: string
}

/** Such a process ends only by being stopped. Its state file says `running`. */
const ENDLESS = { state: 'stopped' } as const

const common = { clientPid: SpecialPid.GSYNCD, graph: 'uncached' } as const

export const geoWorker: JobProgram = {
  ...common,
  name: GEO_WORKER_PROCESS,
  worker(graph, first: GeoWorkerJob, earlier: WorkerStatus | undefined, { env, reread }) {
    let job = first
    const network = tunnelNetwork(job.tunnel)
    const worker = new GeoWorker({ ...env, network }, graph, () => job.settings, earlier)
    const ended = new AbortController()
    const follow = async (): Promise<void> => {
      while (!ended.signal.aborted) {
        await delay(env.clock, POLL_MS, ended.signal)
        const { job: latest, unchangedMs } = reread()
        job = latest as GeoWorkerJob
        if (unchangedMs > (job.leaseMs ?? Number.POSITIVE_INFINITY)) worker.stop()
      }
    }
    return {
      progress: ENDLESS,
      get checkpoint() {
        return worker.status
      },
      run: async () => void (await Promise.all([worker.run().then(() => ended.abort()), follow()])),
      stop: () => worker.stop(),
    }
  },
}

export const geoReceiver: JobProgram = {
  ...common,
  name: GEO_RECEIVER_PROCESS,
  worker(graph, { socket, worm, epoch }: GeoReceiverJob, _checkpoint, { env }) {
    const receiver = new GeoReceiver(env, graph, worm, epoch)
    const { promise: stopped, resolve: stop } = Promise.withResolvers<void>()
    return {
      progress: ENDLESS,
      checkpoint: undefined,
      async start() {
        const endsAt = env.clock.monotonic() + CONNECT_MS_MAX
        while (!isConnected(graph) && env.clock.monotonic() < endsAt)
          await delay(env.clock, POLL_MS / 5)
        await listenForControl(receiver, socket)
      },
      async run() {
        await stopped
        await receiver.stop()
        rmSync(socket, { force: true })
      },
      stop,
    }
  },
}

function isConnected(graph: Graph): boolean {
  return [...graph.xlators()].every(
    ({ type, xlator }) => type !== 'protocol/client' || xlator.dump?.()['ready'] === true,
  )
}
