/**
 * The connection to one epoch's etcd: where its members may be, and the TLS settings for them.
 */

import { readFileSync } from 'node:fs'
import type { AgentOptions } from 'node:https'
import { type Clock, decodeEditedText } from '@ashlar/core'
import type { Peer } from '../../model/definition/definition.ts'
import type { Epoch } from '../../model/definition/epoch.ts'
import { poolPorts, type Settings } from '../../system/settings.ts'
import { issueCertificate } from '../transport/certificates.ts'
import { httpsUrl } from '../transport/https-json.ts'
import { EtcdClient } from './client.ts'
import { EtcdCluster } from './cluster.ts'
import { Ledger } from './ledger.ts'

export interface EtcdConnection {
  readonly client: EtcdClient
  readonly ledger: Ledger
  /** Undefined for an external etcd, whose members are its operator's concern. */
  readonly cluster: EtcdCluster | undefined
}

export interface ConnectionDeps {
  readonly clock: Clock
  readonly settings: Settings
  readonly serverId: string
  /** The servers that may run a member now. */
  readonly servers: () => readonly Peer[]
}

export async function connectEtcd(epoch: Epoch, deps: ConnectionDeps): Promise<EtcdConnection> {
  const { clock, settings, serverId } = deps
  const { etcd } = epoch
  if (etcd.kind === 'external') {
    const endpoints = settings.etcdEndpoints.length > 0 ? settings.etcdEndpoints : etcd.endpoints
    const client = new EtcdClient({ clock, endpoints: () => endpoints, tls: externalTls(settings) })
    return { client, ledger: new Ledger(client, epoch.id), cluster: undefined }
  }
  const port = poolPorts(settings).etcdClient
  const hostsOf = (peer: Peer): readonly string[] =>
    peer.uuid === serverId ? [settings.bindAddress ?? '127.0.0.1'] : peer.hostnames
  const client = new EtcdClient({
    clock,
    endpoints: () =>
      deps
        .servers()
        .flatMap(hostsOf)
        .map(host => httpsUrl(host, port)),
    tls: {
      ...(await issueCertificate(clock, etcd.authority, { serverId, hostnames: [] })),
      ca: etcd.authority.cert,
      // The authority is this epoch's own, so any certificate of it proves the right cluster.
      checkServerIdentity: () => undefined,
      ...(settings.bindAddress === undefined ? {} : { localAddress: settings.bindAddress }),
    },
  })
  return { client, ledger: new Ledger(client, epoch.id), cluster: new EtcdCluster(client) }
}

function externalTls({ etcdCaFile, etcdCertFile, etcdKeyFile }: Settings): AgentOptions {
  return {
    ...(etcdCaFile === undefined ? {} : { ca: decodeEditedText(readFileSync(etcdCaFile)) }),
    ...(etcdCertFile === undefined ? {} : { cert: decodeEditedText(readFileSync(etcdCertFile)) }),
    ...(etcdKeyFile === undefined ? {} : { key: decodeEditedText(readFileSync(etcdKeyFile)) }),
  }
}
