/** The controller plug-in. It mounts nothing, and needs no privilege. */

import type { Volume } from '@ashlar/client'
import { type Env, KeyedMutex } from '@ashlar/core'
import * as z from 'zod'
import { serve } from '../grpc/server.ts'
import { ControllerCapability, type Handlers } from '../grpc/services.ts'
import { invalid } from '../grpc/status.ts'
import { IDENTITY } from '../identity.ts'
import { mountFlags, type OptionParser } from '../mount-options.ts'
import { capabilityProblem, checkCapability, parseMap, required } from '../requests.ts'
import { type Claim, isClaimId, Stores } from '../stores.ts'
import { createClaim, deleteClaim, expandClaim, requireClaim, sizeOf } from './claims.ts'
import { openStore } from './layout.ts'
import { Sweeper } from './sweeper.ts'

const ownerId = z
  .string()
  .refine(text => /^\d+$/.test(text) && Number(text) < 2 ** 31, 'must be a number below 2147483648')
  .transform(Number)
  .default(0)
const parametersSchema = z.strictObject({
  store: z.string().optional(),
  onDelete: z.enum(['delete', 'archive'], 'must be delete or archive').default('delete'),
  mode: z
    .string()
    .regex(/^0?[0-7]{3,4}$/, 'must be octal, such as 0770')
    .transform(text => Number.parseInt(text, 8))
    .default(0o755),
  uid: ownerId,
  gid: ownerId,
})

export interface ControllerOptions {
  readonly env: Env
  readonly socket: string
  readonly configuration: string
  readonly parseOptions: OptionParser
  readonly stopped: Promise<unknown>
}

export async function runController({
  env,
  socket,
  configuration,
  parseOptions,
  stopped,
}: ControllerOptions): Promise<void> {
  const stores = new Stores(configuration)
  const sweeper = new Sweeper(env, stores)
  const stop = await serve(env.log, socket, {
    'csi.v1.Identity': IDENTITY,
    'csi.v1.Controller': controllerService(stores, sweeper, parseOptions),
  })
  env.log.info('the controller serves', { socket })
  await Promise.race([stopped, sweeper.run()])
  await stop()
}

function controllerService(
  stores: Stores,
  sweeper: Sweeper,
  parseOptions: OptionParser,
): Handlers<'csi.v1.Controller'> {
  const mutex = new KeyedMutex<string>()
  const withVolume = <T>(claim: Claim, work: (volume: Volume) => Promise<T>): Promise<T> =>
    mutex.run(claim.id, async () => {
      await using volume = await openStore(claim.store)
      return await work(volume)
    })
  return {
    ControllerGetCapabilities: () => ({
      capabilities: Object.values(ControllerCapability).map(type => ({ rpc: { type } })),
    }),

    async CreateVolume(request) {
      const { parameters } = request
      const name = required('name', request.name)
      for (const capability of required('volume_capabilities', request.volumeCapabilities))
        mountFlags(parseOptions, checkCapability(capability).options)
      const readOnly = request.volumeCapabilities.map(each => checkCapability(each).readOnly)
      if (readOnly[0] === true && readOnly.includes(false))
        throw invalid(
          'ReadOnlyMany must not be the first of several accessModes: kubelet mounts with the first',
        )
      if (request.volumeContentSource !== null)
        throw invalid('a dataSource is not supported: claims have no snapshots or clones')
      parseMap('mutable parameter', z.strictObject({}), request.mutableParameters)
      const { store, ...settings } = parseMap('parameter', parametersSchema, parameters)
      const size = sizeOf(request.capacityRange)
      const claim = stores.newClaim(store, name)
      const [namespace, pvc] = ['namespace', 'name'].map(
        key => parameters[`csi.storage.k8s.io/pvc/${key}`],
      )
      const mark = { name: claim.name, ...settings, claim: pvc && `${namespace}/${pvc}` }
      const capacityBytes = await withVolume(claim, volume =>
        createClaim(volume, claim, mark, size),
      )
      return { volume: { volumeId: claim.id, capacityBytes } }
    },

    async DeleteVolume({ volumeId }) {
      // CSI demands success for a volume that the driver has never created.
      if (!isClaimId(required('volume_id', volumeId))) return {}
      const claim = stores.claim(volumeId)
      await withVolume(claim, volume => deleteClaim(volume, claim))
      sweeper.wake()
      return {}
    },

    async ControllerExpandVolume({ volumeId, capacityRange }) {
      const size = sizeOf(required('capacity_range', capacityRange))
      const claim = stores.claim(required('volume_id', volumeId))
      return { capacityBytes: await withVolume(claim, volume => expandClaim(volume, claim, size)) }
    },

    async ValidateVolumeCapabilities({ volumeId, volumeCapabilities }) {
      const [message] = required('volume_capabilities', volumeCapabilities).flatMap(
        each => capabilityProblem(each) ?? [],
      )
      const claim = stores.claim(required('volume_id', volumeId))
      await withVolume(claim, volume => requireClaim(volume, claim))
      return message === undefined ? { confirmed: { volumeCapabilities } } : { message }
    },
  }
}
