/** Everything that the console reads, and how often. Polling pauses while the tab is hidden. */

import type { OperationArguments, OperationId, OperationReply, PageQuery } from '@ashlar/contract'
import { keepPreviousData, useQuery, type UseQueryResult } from '@tanstack/react-query'
import { call } from './client.ts'

/** Polling intervals in milliseconds. The first two are for reads of glusterd's snapshot. */
const HEALTH = 1000
const LIST = 2000
const SLOW = 5000
const EVENTS_MAX = 1000
const SERVERS_MAX = 1000
const BRICKS_MAX = 1000

function usePolled<Id extends OperationId>(
  refetchInterval: number | false,
  id: Id,
  ...request: OperationArguments<Id>
): UseQueryResult<OperationReply<Id>> {
  return useQuery({
    queryKey: ['api', id, ...request],
    queryFn: () => call(id, ...request),
    refetchInterval,
    // The previous page stays visible while the next one loads.
    placeholderData: keepPreviousData,
  })
}

export const usePool = () => usePolled(HEALTH, 'getInventoryPool')
export const useServers = () =>
  usePolled(LIST, 'listInventoryServers', { query: { limit: SERVERS_MAX } })
export const useServerBricks = (serverId: string) =>
  usePolled(LIST, 'listInventoryBricks', { query: { serverId, limit: BRICKS_MAX } })
export const useMaintenance = (host: string) => usePolled(SLOW, 'getMaintenance', { host })
export const useStorage = () => usePolled(SLOW, 'listStorage')
export const useVolumes = (query: Partial<PageQuery>) =>
  usePolled(LIST, 'listInventoryVolumes', { query })
export const useVolume = (id: string) => usePolled(HEALTH, 'getInventoryVolume', { id })
export const useVolumeDefinition = (name: string) => usePolled(SLOW, 'getVolume', { name })
/** Each request starts a glfsheal process, which inspects every pending entry. */
export const useHealInfo = (name: string) => usePolled(SLOW, 'getHealInfo', { name })
export const useLogTail = (name: string, brick: string) =>
  usePolled(SLOW, 'getBrickLogTails', { name, query: { brick } })
export const useProtection = (volume?: string) =>
  usePolled(SLOW, 'listProtection', { query: { volume } })
export const useBitrot = (name: string) => usePolled(LIST, 'getBitrot', { name })
export const useCheck = (name: string) => usePolled(LIST, 'getCheck', { name })
export const useQuota = (name: string) => usePolled(SLOW, 'getQuota', { name })
export const useShares = (name: string) => usePolled(SLOW, 'listShares', { name })
export const useGeoReplication = (volume: string) =>
  usePolled(LIST, 'getGeoReplication', { query: { volume } })
export const useSnapshots = (volume: string) =>
  usePolled(LIST, 'listSnapshots', { query: { volume } })
/** Each request has the bricks measure the snapshot. */
export const useSnapshotStatus = (snapshot: string) =>
  usePolled(false, 'getSnapshotStatus', { snapshot })
/** Each request has the bricks compare all snapshots. `count` repeats it when their number changes. */
export const useSnapshotSpace = (name: string, count: number) =>
  useQuery({
    queryKey: ['snapshot-space', name, count],
    queryFn: () => call('getSnapshotSpace', { name }),
    enabled: count > 0,
    refetchOnWindowFocus: false,
  })
export const useSnapshotConfig = (volume: string) =>
  usePolled(SLOW, 'getSnapshotConfig', { query: { volume } })
export const useSchedules = (volume: string) =>
  usePolled(LIST, 'listSnapshotSchedules', { query: { volume } })
export const usePoolOptions = () => usePolled(SLOW, 'listPoolOptions')
export const useVolumeOptions = (name: string) => usePolled(SLOW, 'listVolumeOptions', { name })
export const useOptionHelp = () => usePolled(false, 'listOptionHelp')
export const useJobs = () => usePolled(LIST, 'listJobs')
export const useEvents = (volume?: string, limit = EVENTS_MAX) =>
  usePolled(LIST, 'listEvents', { query: { volume, limit } })
export const useHistory = (volume: string | undefined, seconds: number) =>
  usePolled(SLOW, 'getMetricHistory', { query: { volume, seconds } })
export const useTokens = () => usePolled(SLOW, 'listTokens')
export const useAlertDestinations = () => usePolled(SLOW, 'listAlertDestinations')
export const useWebhooks = () => usePolled(SLOW, 'listWebhooks')
export const useAudit = () => usePolled(SLOW, 'listAuditEntries', { query: { limit: 500 } })
export const useClients = () => usePolled(SLOW, 'listClients')
/** Each request takes two seconds. */
export const useActivity = (name: string) => usePolled(HEALTH, 'getVolumeActivity', { name })
export const useConnections = (name: string) =>
  usePolled(SLOW, 'getVolumeStatus', { name, query: { detail: 'clients' } })
