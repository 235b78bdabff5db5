/**
 * The calls and fields that the driver uses, from `csi.proto` of CSI 1.9 and 1.13, and kubelet's
 * `pluginregistration/v1/api.proto`. CSI 1.13 has replaced `VOLUME_CONDITION` with
 * `GET_VOLUME_HEALTH`; the driver offers both, and each kubelet ignores the one that it lacks.
 * e2e/integrations/kubernetes.long.test.ts compares them with kubelet's schemas.
 */

import { Enumeration, type Message, type Received, type Sent } from './codec.ts'

export const AccessMode = {
  SINGLE_NODE_WRITER: 1,
  SINGLE_NODE_READER_ONLY: 2,
  MULTI_NODE_READER_ONLY: 3,
  MULTI_NODE_SINGLE_WRITER: 4,
  MULTI_NODE_MULTI_WRITER: 5,
}
export const PluginService = { CONTROLLER_SERVICE: 1 }
export const Expansion = { ONLINE: 1 }
export const ControllerCapability = { CREATE_DELETE_VOLUME: 1, EXPAND_VOLUME: 9 }
export const NodeCapability = {
  STAGE_UNSTAGE_VOLUME: 1,
  GET_VOLUME_STATS: 2,
  VOLUME_CONDITION: 4,
  GET_VOLUME_HEALTH: 7,
}
export const HealthStatus = { DEGRADED: 1, INACCESSIBLE: 2 }
export const Unit = { BYTES: 1, INODES: 2 }

const typed = (values: Enumeration['values']) => ({ type: [1, new Enumeration(values)] }) as const

const volumeId = [1, 'string'] as const
const range = { requiredBytes: [1, 'int64'], limitBytes: [2, 'int64'] } as const
const capability = {
  block: [1, {}],
  mount: [2, { fsType: [1, 'string'], mountFlags: [2, 'string', 'repeated'] }],
  accessMode: [3, { mode: [1, new Enumeration(AccessMode)] }],
} as const
const usage = {
  available: [1, 'int64'],
  total: [2, 'int64'],
  used: [3, 'int64'],
  unit: [4, new Enumeration(Unit)],
} as const
const healthEntry = {
  status: [1, new Enumeration(HealthStatus)],
  reason: [2, 'string'],
  message: [3, 'string'],
} as const
const pluginCapability = {
  service: [1, typed(PluginService)],
  volumeExpansion: [2, typed(Expansion)],
} as const

export type CapacityRange = Received<typeof range>
export type Capability = Received<typeof capability>

export type Service = Readonly<Record<string, readonly [request: Message, reply: Message]>>

export const SERVICES = {
  'csi.v1.Identity': {
    GetPluginInfo: [{}, { name: [1, 'string'], vendorVersion: [2, 'string'] }],
    GetPluginCapabilities: [{}, { capabilities: [1, pluginCapability, 'repeated'] }],
    Probe: [{}, {}],
  },
  'csi.v1.Controller': {
    ControllerGetCapabilities: [
      {},
      { capabilities: [1, { rpc: [1, typed(ControllerCapability)] }, 'repeated'] },
    ],
    CreateVolume: [
      {
        name: [1, 'string'],
        capacityRange: [2, range],
        volumeCapabilities: [3, capability, 'repeated'],
        parameters: [4, 'map'],
        volumeContentSource: [6, {}],
        mutableParameters: [8, 'map'],
      },
      { volume: [1, { capacityBytes: [1, 'int64'], volumeId: [2, 'string'] }] },
    ],
    DeleteVolume: [{ volumeId }, {}],
    ControllerExpandVolume: [
      { volumeId, capacityRange: [2, range] },
      { capacityBytes: [1, 'int64'] },
    ],
    ValidateVolumeCapabilities: [
      { volumeId, volumeCapabilities: [3, capability, 'repeated'] },
      {
        confirmed: [1, { volumeCapabilities: [2, capability, 'repeated'] }],
        message: [2, 'string'],
      },
    ],
  },
  'csi.v1.Node': {
    NodeGetInfo: [{}, { nodeId: [1, 'string'] }],
    NodeGetCapabilities: [
      {},
      { capabilities: [1, { rpc: [1, typed(NodeCapability)] }, 'repeated'] },
    ],
    NodeStageVolume: [
      {
        volumeId,
        stagingTargetPath: [3, 'string'],
        volumeCapability: [4, capability],
        secrets: [5, 'map'],
        volumeContext: [6, 'map'],
      },
      {},
    ],
    NodeUnstageVolume: [{ volumeId, stagingTargetPath: [2, 'string'] }, {}],
    NodePublishVolume: [
      {
        volumeId,
        stagingTargetPath: [3, 'string'],
        targetPath: [4, 'string'],
        volumeCapability: [5, capability],
        readonly: [6, 'bool'],
      },
      {},
    ],
    NodeUnpublishVolume: [{ volumeId, targetPath: [2, 'string'] }, {}],
    NodeGetVolumeStats: [
      { volumeId, volumePath: [2, 'string'] },
      {
        usage: [1, usage, 'repeated'],
        volumeCondition: [2, { abnormal: [1, 'bool'], message: [2, 'string'] }],
      },
    ],
    NodeGetVolumeHealth: [
      { volumeId },
      { volumeHealth: [1, { volumeId, healthStatuses: [2, healthEntry, 'repeated'] }] },
    ],
  },
  'pluginregistration.Registration': {
    GetInfo: [
      {},
      {
        type: [1, 'string'],
        name: [2, 'string'],
        endpoint: [3, 'string'],
        supportedVersions: [4, 'string', 'repeated'],
      },
    ],
    NotifyRegistrationStatus: [{ pluginRegistered: [1, 'bool'], error: [2, 'string'] }, {}],
  },
} as const satisfies Record<string, Service>

export type Services = typeof SERVICES

export type Handlers<S extends keyof Services> = {
  readonly [M in keyof Services[S]]: Services[S][M] extends readonly [infer Request, infer Reply]
    ? (request: Received<Request>) => Sent<Reply> | Promise<Sent<Reply>>
    : never
}
