/** The two processes on each node: the node plug-in, and the holder of its mounts. */

import { mkdirSync, realpathSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { delay, type Env } from '@ashlar/core'
import { holdMounts, serveLaunches } from '@ashlar/host'
import { serve } from '../grpc/server.ts'
import type { Handlers } from '../grpc/services.ts'
import { DRIVER_NAME, IDENTITY } from '../identity.ts'
import type { OptionParser } from '../mount-options.ts'
import { Stores } from '../stores.ts'
import { clusterApi } from './cluster-api.ts'
import { ConditionEvents } from './condition-events.ts'
import { Election, lockFile, POLL_MS } from './election.ts'
import { Records } from './records.ts'
import { nodeService } from './service.ts'
import { NodeVolumes } from './volumes.ts'
import { Workers } from './workers.ts'

/** Each attempt can pause a mount. */
const HANDOVER_RETRY_MS = 10_000

export interface HolderOptions {
  readonly env: Env
  readonly stateDirectory: string
  readonly stopped: Promise<unknown>
}

export interface NodeOptions extends HolderOptions {
  readonly nodeId: string
  /** The same path for kubelet. */
  readonly socket: string
  readonly registrationSocket: string | undefined
  /** Created when no mount depends on an older plug-in any more. */
  readonly readyFile: string | undefined
  readonly configuration: string | undefined
  readonly glusterfs: string
  readonly parseOptions: OptionParser
}

export async function runHolder({ env, stateDirectory, stopped }: HolderOptions): Promise<void> {
  const lock = join(useStateDirectory(stateDirectory), 'holder.lock')
  await Promise.race([stopped, lockFile(env, lock).then(() => holdMounts(env))])
}

/** After `stopped` it goes on until its workers are replaced or unmounted: they would die with it. */
export async function runNode(options: NodeOptions): Promise<void> {
  const { env, readyFile } = options
  const stores = new Stores(options.configuration)
  const directory = useStateDirectory(options.stateDirectory)
  if (readyFile !== undefined) rmSync(readyFile, { force: true })
  const records = new Records(directory)
  const workers = new Workers(env, records, options.glusterfs)
  const volumes = new NodeVolumes(env, records, workers)
  const { nodeId, parseOptions } = options
  const events = new ConditionEvents(env, nodeId, clusterApi())
  const servesKubelet = options.registrationSocket !== undefined
  const service = nodeService({ nodeId, volumes, stores, events, parseOptions, servesKubelet })
  const election = new Election(directory)
  let stopping = false
  void options.stopped.then(() => {
    env.log.info('stopping when another plug-in has the mounts', { mounts: workers.pids.size })
    stopping = true
    election.resign()
  })
  const isDone = (): boolean => stopping && workers.pids.size === 0
  const isServing = (): boolean => !isDone() && election.isFirst()

  for (; !isDone(); await delay(env.clock, POLL_MS)) {
    if (!isServing()) continue
    using _lock = await lockFile(env, join(directory, 'node.lock'))
    await using _sockets = await listen(options, service, volumes)
    for (let due = 0; isServing(); await delay(env.clock, POLL_MS)) {
      if (stopping || env.clock.monotonic() < due) continue
      const complete = await volumes.takeOver(isServing)
      due = complete ? Infinity : env.clock.monotonic() + HANDOVER_RETRY_MS
      if (complete && readyFile !== undefined) writeFileSync(readyFile, '')
    }
  }
}

/** Disposal waits for every call, so that no worker is started once the next plug-in serves. */
async function listen(
  options: NodeOptions,
  service: Handlers<'csi.v1.Node'>,
  volumes: NodeVolumes,
): Promise<AsyncDisposable> {
  const { env, socket, registrationSocket } = options
  const recoveries = new Set<Promise<void>>()
  let closed = false
  const stopLaunches = await serveLaunches(async request => {
    if (closed) throw new Error('the plug-in is stopping')
    const recovery = volumes.recover(request.mountpoint, request.socket)
    recoveries.add(recovery)
    await recovery.finally(() => recoveries.delete(recovery))
  })
  const stops = [
    await serve(env.log, socket, { 'csi.v1.Identity': IDENTITY, 'csi.v1.Node': service }),
  ]
  if (registrationSocket !== undefined)
    stops.push(
      await serve(env.log, registrationSocket, {
        'pluginregistration.Registration': registration(options),
      }),
    )
  env.log.info('the node plug-in serves', { socket })
  return {
    async [Symbol.asyncDispose]() {
      for (const stop of stops) await stop()
      closed = true
      stopLaunches()
      await Promise.allSettled(recoveries)
      env.log.info('the node plug-in no longer serves')
    },
  }
}

function registration({
  env: { log },
  socket,
}: NodeOptions): Handlers<'pluginregistration.Registration'> {
  return {
    GetInfo: () => ({
      type: 'CSIPlugin',
      name: DRIVER_NAME,
      endpoint: socket,
      supportedVersions: ['1.0.0'],
    }),
    NotifyRegistrationStatus({ pluginRegistered, error }) {
      if (pluginRegistered) log.info('kubelet has registered the driver')
      else log.error('kubelet has not registered the driver', { error })
      return {}
    },
  }
}

/** The mounts' control sockets are below ASHLAR_RUNDIR, for this process and for its workers. */
function useStateDirectory(path: string): string {
  if (process.geteuid?.() !== 0) throw new Error('it must run as root')
  mkdirSync(path, { recursive: true, mode: 0o700 })
  return (process.env['ASHLAR_RUNDIR'] = realpathSync(path))
}
