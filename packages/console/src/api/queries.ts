/** Everything that the console reads, and how often. Polling pauses while the tab is hidden. */

import type {
  AuditPage,
  EventPage,
  HealInfoView,
  InventoryPool,
  MetricHistory,
  OptionHelp,
  OptionValueView,
  PageQuery,
  PoolJob,
  ServerPage,
  StorageView,
  TokenView,
  VolumePage,
  VolumeSnapshot,
  VolumeView,
  WebhookView,
} from '@ashlar/contract'
import { keepPreviousData, useQuery, type UseQueryResult } from '@tanstack/react-query'
import { send, url, withQuery } from './client.ts'

/** Polling intervals in milliseconds. The first two are for reads of glusterd's snapshot. */
const HEALTH = 1000
const LIST = 2000
const SLOW = 5000
const EVENTS_MAX = 1000
const SERVERS_MAX = 1000

function usePolled<T>(path: string, refetchInterval: number | false): UseQueryResult<T> {
  return useQuery({
    queryKey: ['api', path],
    queryFn: () => send<T>('GET', path),
    refetchInterval,
    // The previous page stays visible while the next one loads.
    placeholderData: keepPreviousData,
  })
}

export const usePool = () => usePolled<InventoryPool>('/v1/inventory/pool', HEALTH)

export const useServers = () =>
  usePolled<ServerPage>(withQuery('/v1/inventory/servers', { limit: SERVERS_MAX }), LIST)

export const useStorage = () => usePolled<StorageView[]>('/v1/storage', SLOW)

export const useVolumes = (query: Partial<PageQuery>) =>
  usePolled<VolumePage>(withQuery('/v1/inventory/volumes', query), LIST)

export const useVolume = (name: string) =>
  usePolled<VolumeSnapshot>(url`/v1/inventory/volumes/${name}`, HEALTH)

export const useVolumeDefinition = (name: string) =>
  usePolled<VolumeView>(url`/v1/volumes/${name}`, SLOW)

/** Each request starts a glfsheal process, which inspects every pending entry. */
export const useHealInfo = (volume: string) =>
  usePolled<HealInfoView>(url`/v1/volumes/${volume}/heal`, SLOW)

export const useOptions = (path: string) => usePolled<OptionValueView[]>(path, SLOW)

export const useOptionHelp = () => usePolled<OptionHelp[]>('/v1/option-help', false)

export const useJobs = () => usePolled<PoolJob[]>('/v1/jobs', LIST)

export const useEvents = (volume?: string, limit = EVENTS_MAX) =>
  usePolled<EventPage>(withQuery('/v1/events', { volume, limit }), LIST)

export const useHistory = (volume: string | undefined, seconds: number) =>
  usePolled<MetricHistory>(withQuery('/v1/metrics/history', { volume, seconds }), SLOW)

export const useTokens = () => usePolled<TokenView[]>('/v1/tokens', SLOW)

export const useWebhooks = () => usePolled<WebhookView[]>('/v1/webhooks', SLOW)

export const useAudit = () => usePolled<AuditPage>('/v1/audit?limit=500', SLOW)
