/** The Node service: checks kubelet's requests, and reports each volume's usage and condition. */

import { isAbsolute } from 'node:path'
import { type Handlers, HealthStatus, NodeCapability, Unit } from '../grpc/services.ts'
import { CsiError, invalid, quoted } from '../grpc/status.ts'
import { mountFlags, type OptionParser } from '../mount-options.ts'
import { checkCapability, required } from '../requests.ts'
import type { Stores } from '../stores.ts'
import type { Condition, ConditionEvents } from './condition-events.ts'
import { statfs, tablePath } from './kernel-mounts.ts'
import { requireParent, requirePropagation } from './kubelet-paths.ts'
import { hasEnded, type NodeVolumes, workerStatusAt } from './volumes.ts'

type Service = Handlers<'csi.v1.Node'>
type Statistics = Awaited<ReturnType<Service['NodeGetVolumeStats']>> & {
  volumeCondition: Condition
  /** The condition in the terms of CSI 1.13; undefined if it is normal. */
  fault: { status: number; reason: string } | undefined
}

export interface NodeServiceDeps {
  readonly nodeId: string
  readonly volumes: NodeVolumes
  readonly stores: Stores
  readonly events: ConditionEvents
  readonly parseOptions: OptionParser
  /** The caller is a kubelet, which has another mount namespace than the plug-in. */
  readonly servesKubelet: boolean
}

export function nodeService(deps: NodeServiceDeps): Service {
  const { nodeId, volumes, stores, events, parseOptions } = deps
  const requireVisible = (path: string): void => {
    requireParent(path)
    if (deps.servesKubelet) requirePropagation(path)
  }
  return {
    NodeGetInfo: () => ({ nodeId }),
    NodeGetCapabilities: () => ({
      capabilities: Object.values(NodeCapability).map(type => ({ rpc: { type } })),
    }),

    async NodeStageVolume(request) {
      const id = required('volume_id', request.volumeId)
      const mountpoint = pathOf('staging_target_path', request.stagingTargetPath)
      const { options } = checkCapability(request.volumeCapability)
      const source = stores.source(id, request.volumeContext)
      const { credentials } = request.secrets
      if (credentials === undefined && Object.keys(request.secrets).length > 0)
        throw invalid(`the Secret of volume ${quoted(id)} lacks the key "credentials"`)
      const servers = [
        ...source.servers.map(host => `--volfile-server=${host}`),
        `--volfile-server-port=${source.port}`,
      ]
      const flags = [
        `--volfile-id=${source.volume}`,
        ...(source.path === '/' ? [] : [`--subdir-mount=${source.path}`]),
        ...mountFlags(parseOptions, options),
      ]
      requireVisible(mountpoint)
      await volumes.stage({ id, mountpoint, servers, flags }, credentials)
      return {}
    },

    async NodeUnstageVolume({ volumeId, stagingTargetPath }) {
      await volumes.unstage(
        required('volume_id', volumeId),
        pathOf('staging_target_path', stagingTargetPath),
      )
      return {}
    },

    async NodePublishVolume(request) {
      const id = required('volume_id', request.volumeId)
      const target = pathOf('target_path', request.targetPath)
      const readOnly = checkCapability(request.volumeCapability).readOnly || request.readonly
      const mountpoint = pathOf('staging_target_path', request.stagingTargetPath)
      requireVisible(target)
      await volumes.publish(id, { target, readOnly, mountpoint })
      return {}
    },

    async NodeUnpublishVolume({ volumeId, targetPath }) {
      const id = required('volume_id', volumeId)
      const target = pathOf('target_path', targetPath)
      await volumes.unpublish(id, target)
      events.forget(target)
      return {}
    },

    async NodeGetVolumeStats({ volumeId, volumePath }) {
      const path = tablePath(required('volume_path', volumePath))
      if (!volumes.isAt(required('volume_id', volumeId), path))
        throw new CsiError(
          'NOT_FOUND',
          `volume ${quoted(volumeId)} is not mounted at ${volumePath}`,
        )
      const reply = await statistics(path)
      void events.report(path, reply.volumeCondition)
      return reply
    },

    /** The request's paths are optional, and all of them show the mount at the staging path. */
    async NodeGetVolumeHealth({ volumeId }) {
      const path = volumes.stagedAt(required('volume_id', volumeId))
      if (path === undefined)
        throw new CsiError('NOT_FOUND', `volume ${quoted(volumeId)} is not staged on this node`)
      const { fault, volumeCondition } = await statistics(path)
      const healthStatuses =
        fault === undefined ? [] : [{ ...fault, message: volumeCondition.message }]
      return { volumeHealth: { volumeId, healthStatuses } }
    },
  }
}

async function statistics(path: string): Promise<Statistics> {
  // kubelet drops a reply without usage, and its condition with it.
  const failing = (message: string): Statistics => ({
    usage: [{ unit: Unit.BYTES }],
    volumeCondition: { abnormal: true, message },
    fault: { status: HealthStatus.INACCESSIBLE, reason: 'MountUnavailable' },
  })
  const worker = await workerStatusAt(path).catch((error: Error) => error)
  if (worker instanceof Error) return failing(worker.message)
  if (worker === undefined)
    return failing(
      (await hasEnded(path))
        ? 'the mount has ended: recreate the pod'
        : "the mount's process is being restarted",
    )
  const space = await statfs(path)
  if (typeof space === 'string') return failing(`the volume is unavailable: ${space}`)
  const abnormal = worker.recovery !== 'on'
  return {
    usage: [
      { unit: Unit.BYTES, ...space.bytes },
      { unit: Unit.INODES, ...space.inodes },
    ],
    volumeCondition: {
      abnormal,
      message: abnormal
        ? 'no holder is running, so the mount would not survive a crash'
        : 'the volume is available',
    },
    fault: abnormal ? { status: HealthStatus.DEGRADED, reason: 'NoHolder' } : undefined,
  }
}

function pathOf(field: string, path: string): string {
  if (!isAbsolute(required(field, path)) || path.includes('\0'))
    throw invalid(`${field} ${quoted(path)} is not an absolute path`)
  return tablePath(path)
}
