/**
 * PoolContext: the parts that the pool's protocols (probe, detach, recovery, takeover) work with.
 */

import type { Env } from '@ashlar/core'
import type { LocalState } from '../store/local-state.ts'
import type { Settings } from '../system/settings.ts'
import type { EtcdSupervisor } from './etcd/supervisor.ts'
import type { Hosts } from './hosts.ts'
import type { PeerLinks } from './peer-links.ts'
import type { PoolStore } from './pool-store.ts'
import type { Revocations } from './revocations.ts'
import type { PoolClient } from './transport/client.ts'
import type { ServerIdentity } from './transport/identity.ts'

export interface PoolContext {
  readonly env: Env
  readonly settings: Settings
  readonly state: LocalState
  readonly store: PoolStore
  readonly revocations: Revocations
  readonly hosts: Hosts
  readonly identity: ServerIdentity
  readonly client: PoolClient
  readonly links: PeerLinks
  readonly etcd: EtcdSupervisor
}
