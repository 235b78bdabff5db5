/** `volume secure`, and `client create`, `list` and `revoke`. */

import { X509Certificate } from 'node:crypto'
import {
  CLIENT_LIMITS,
  type ClientView,
  type CreateClientRequest,
  type CreatedClient,
  ManagementError,
  type RevokedClient,
  type SecureVolumeRequest,
  shareAccessText,
  type VolumeSecurity,
} from '@ashlar/contract'
import {
  CLIENT_ACCESS,
  type ClientAccess,
  type ClientRecord,
  clientsOf,
  fingerprintsOf,
  isSecure,
  revocationIdsOf,
} from '../../../model/definition/client-access.ts'
import type { Definition } from '../../../model/definition/definition.ts'
import { type Session, sessionsOf } from '../../../model/definition/geo-replication.ts'
import { moveOf } from '../../../model/definition/move.ts'
import { withTombstones } from '../../../model/definition/tombstones.ts'
import { transportTls, usesTls } from '../../../model/volgen/tls.ts'
import { admitsByCredentials } from '../../../model/volume/access.ts'
import type { Volume } from '../../../model/volume/volume.ts'
import { updateSection } from '../../../pool/sections.ts'
import { issueCredentials } from '../../../pool/transport/certificates.ts'
import type { CommandContext } from '../../shared/command-context.ts'
import { sharesOf } from '../../shares/records.ts'
import { grantedAccess, revoke } from '../../shared/revoke.ts'
import { isoTime } from '../iso-time.ts'
import { WITHOUT_SERVER_QUORUM } from '../tokens.ts'
import { requireAuthority, requireSameAuthority } from './authority.ts'
import { describeUsers, enforce, refreshBricks } from './bricks.ts'

/** Replaced credentials of one client that stay valid. */
const EARLIER_CREDENTIALS_MAX = 3
const SWITCH_ID_BYTES = 16

export function secureVolume(
  context: CommandContext,
  name: string,
  { secure, force }: SecureVolumeRequest,
): Promise<VolumeSecurity> {
  return context.change(async () => {
    const { definition } = context.pool.state
    const volume = context.find(name)
    const changes = isSecure(CLIENT_ACCESS.read(definition), volume) !== secure
    if (changes) requireSteady(context, definition, name)
    const notices = changes && secure ? await turnOn(context, volume, force) : []
    if (changes && !secure) await turnOff(context, volume)
    if (changes && secure) notices.push(...sessionsOf(definition, volume).map(secondaryNotice))
    if (secure) notices.push(...sharesOf(definition, volume).map(shareAccessText))
    return { name, secure, warnings: [...notices, ...(await enforce(context, [volume.id]))] }
  })
}

function secondaryNotice({ secondary, pairing }: Session): string {
  return `Its secondary ${secondary} has access rules of its own. Run 'gluster volume secure ${pairing.volume} on' there too.`
}

/** Returns the notice of the clients that `force` has cut off. */
async function turnOn(context: CommandContext, volume: Volume, force: boolean): Promise<string[]> {
  const { pool } = context
  const clients = await clientsToCutOff(context, volume)
  if (clients !== undefined && !force) {
    throw new ManagementError(
      'CLIENTS_CONNECTED',
      `These clients have no credentials for ${volume.name} and would be cut off: ${clients}. ` +
        "Remount them with credentials from 'gluster client create', or use force.",
    )
  }
  // The servers issue their certificates before any brick needs one.
  await requireAuthority(context)
  await context.apply()
  for (const { server, reply } of await refreshBricks(context, [])) {
    if (reply?.failure === undefined) continue
    const message = `${pool.nameOf(server)} cannot issue its certificate: ${reply.failure}`
    throw new ManagementError('PEER_REFUSED', message)
  }
  const record = { volume: volume.id, id: pool.env.random.bytes(SWITCH_ID_BYTES).toString('hex') }
  await updateSection(pool, CLIENT_ACCESS, (access, definition) => {
    requireSteady(context, definition, volume.name)
    if (isSecure(access, volume)) return access
    const existing = access.secured.filter(each => namesOf(definition, [each.volume]).length > 0)
    return { ...access, secured: [...existing, record] }
  })
  return clients === undefined ? [] : [`These clients are cut off: ${clients}.`]
}

async function turnOff(context: CommandContext, volume: Volume): Promise<void> {
  // The running bricks return to the files of GlusterFS's TLS.
  if (volume.status === 'started' && usesTls(volume.options))
    await context.prepare({ tls: transportTls(volume.options) })
  await context.pool.store.update(definition => {
    requireSteady(context, definition, volume.name)
    const access = CLIENT_ACCESS.read(definition)
    const record = access.secured.find(each => each.volume === volume.id)
    if (record === undefined) return undefined
    const secured = access.secured.filter(each => each !== record)
    return withTombstones(CLIENT_ACCESS.write(definition, { ...access, secured }), [record.id])
  })
}

/** The source of a brick move keeps the TLS settings with which it began. */
function requireSteady(context: CommandContext, definition: Definition, name: string): void {
  context.requireIdle(definition, name)
  if (moveOf(definition, name) === undefined) return
  throw new ManagementError(
    'BUSY',
    `A brick of ${name} is being moved. Commit or abort that first.`,
  )
}

/** Undefined if there are none. Throws for a brick that would not check credentials. */
async function clientsToCutOff(
  context: CommandContext,
  volume: Volume,
): Promise<string | undefined> {
  const admitted = clientsOf(context.pool.state.clientAccess, volume).flatMap(client => [
    client.name,
    ...fingerprintsOf(client),
  ])
  const refreshed = await refreshBricks(context, [volume.id])
  const bricks = refreshed.flatMap(({ reply }) => reply?.bricks ?? [])
  const outdated = bricks.find(({ state }) => state === 'outdated')
  if (outdated !== undefined) {
    const message = `Brick ${outdated.name} runs an earlier release. Run 'gluster pool restart' first.`
    throw new ManagementError('PEER_REFUSED', message)
  }
  return await describeUsers(
    context,
    refreshed,
    ({ credentials = '', fingerprint = credentials }) => !admitted.includes(fingerprint),
  )
}

export function listClients({ pool: { state } }: CommandContext): ClientView[] {
  return state.clientAccess.clients.map(client => viewOf(state.definition, client))
}

export function createClient(
  context: CommandContext,
  { name, volumes: names, readOnly, days }: CreateClientRequest,
): Promise<CreatedClient> {
  const { pool } = context
  const { env, state } = pool
  return context.change(async () => {
    const volumes = [...new Set(names)].map(each => context.find(each))
    const { credentials, facts, check } = await issue(context, name, days)
    const ids = volumes.map(({ id }) => id)
    const record: ClientRecord = {
      name,
      volumes: ids,
      readOnly,
      created: isoTime(env.clock),
      ...facts,
    }
    const access = await updateSection(pool, CLIENT_ACCESS, before => {
      check(before)
      return withClient(before, record)
    })
    const notices = volumes
      .filter(volume => !isSecure(access, volume) && !admitsByCredentials(volume.options))
      .map(
        volume =>
          `Volume ${volume.name} is not secure: it needs no credentials, and enforces none. ` +
          `Run 'gluster volume secure ${volume.name} on'.`,
      )
    const warnings = [...notices, ...(await enforce(context, record.volumes))]
    return { ...viewOf(state.definition, record), credentials, warnings }
  }, WITHOUT_SERVER_QUORUM)
}

/** The client's earlier credentials stay valid, so that its connections stay open. */
export function renewClient(
  context: CommandContext,
  name: string,
  days: number,
): Promise<CreatedClient> {
  const { state, store } = context.pool
  return context.change(async () => {
    findClient(state.definition, name)
    const { credentials, facts, check } = await issue(context, name, days)
    const after = await store.update(definition => {
      const access = CLIENT_ACCESS.read(definition)
      check(access)
      const old = findClient(definition, name)
      const earlier = fingerprintsOf(old).slice(-EARLIER_CREDENTIALS_MAX)
      const renewed = {
        ...old,
        ...facts,
        earlier,
        first: old.first ?? old.fingerprint,
        outdated: undefined,
      }
      const clients = access.clients.map(each => (each.name === name ? renewed : each))
      return CLIENT_ACCESS.write(definition, { ...access, clients })
    })
    const record = findClient(after, name)
    return {
      ...viewOf(after, record),
      credentials,
      warnings: await enforce(context, record.volumes),
    }
  }, WITHOUT_SERVER_QUORUM)
}

interface Issued {
  readonly credentials: string
  readonly facts: Pick<ClientRecord, 'fingerprint' | 'expires'>
  /** Throws if another server has replaced the authority since. */
  readonly check: (access: ClientAccess) => void
}

async function issue(context: CommandContext, name: string, days: number): Promise<Issued> {
  const authority = await requireAuthority(context)
  const holder = { name, isClient: true, days }
  const credentials = await issueCredentials(context.pool.env.clock, authority, holder)
  const { fingerprint256, validTo } = new X509Certificate(credentials)
  return {
    credentials,
    facts: { fingerprint: fingerprint256, expires: new Date(validTo).toISOString() },
    check: access => requireSameAuthority(access, authority),
  }
}

function findClient(definition: Definition, name: string): ClientRecord {
  const record = CLIENT_ACCESS.read(definition).clients.find(each => each.name === name)
  if (record !== undefined) return record
  throw new ManagementError('CLIENT_NOT_FOUND', `Client ${JSON.stringify(name)} does not exist`)
}

function withClient(access: ClientAccess, record: ClientRecord): ClientAccess {
  const { clients } = access
  if (clients.some(({ name }) => name === record.name))
    throw new ManagementError('CLIENT_EXISTS', `Client ${record.name} already exists`)
  if (clients.length < CLIENT_LIMITS.clients) return { ...access, clients: [...clients, record] }
  throw new ManagementError('LIMIT_EXCEEDED', `A pool has at most ${CLIENT_LIMITS.clients} clients`)
}

/** When it resolves, the bricks that the warnings do not name have disconnected the client. */
export async function revokeClient(context: CommandContext, name: string): Promise<RevokedClient> {
  const { state } = context.pool
  const record = findClient(await grantedAccess(context), name)
  const uncommitted = await revoke(context, revocationIdsOf(record))
  const notices = state
    .volumes()
    .filter(volume => record.volumes.includes(volume.id) && !isSecure(state.clientAccess, volume))
    .map(({ name: volume, options }) =>
      admitsByCredentials(options)
        ? `Volume ${volume} is not secure, so the hosts in its auth.allow need no credentials.`
        : `Volume ${volume} is not secure, so the client can still use it.`,
    )
  const warnings = [...uncommitted, ...notices, ...(await enforce(context, record.volumes))]
  return { ...viewOf(state.definition, record), warnings }
}

function viewOf(definition: Definition, client: ClientRecord): ClientView {
  const { name, volumes, readOnly, created, expires } = client
  return { name, volumes: namesOf(definition, volumes), readOnly, created, expires }
}

/** Deleted volumes are left out. */
function namesOf(definition: Definition, ids: readonly string[]): string[] {
  return [...definition.volumes.values()]
    .filter(({ id }) => ids.includes(id))
    .map(({ name }) => name)
    .sort()
}
