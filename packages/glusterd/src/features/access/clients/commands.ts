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
  type VolumeSecurity,
} from '@ashlar/contract'
import {
  CLIENT_ACCESS,
  type ClientAccess,
  type ClientRecord,
  clientsOf,
  isSecure,
} from '../../../model/definition/client-access.ts'
import type { Definition } from '../../../model/definition/definition.ts'
import { moveOf } from '../../../model/definition/move.ts'
import { transportTls, usesTls } from '../../../model/volgen/tls.ts'
import type { Volume } from '../../../model/volume/volume.ts'
import { updateSection } from '../../../pool/sections.ts'
import {
  createClientAuthority,
  issueCredentials,
  type KeyPair,
} from '../../../pool/transport/certificates.ts'
import type { CommandContext } from '../../shared/command-context.ts'
import { isoTime } from '../iso-time.ts'
import { WITHOUT_SERVER_QUORUM, withRevoked } from '../tokens.ts'
import { enforce, refreshBricks } from './bricks.ts'

/** Connected clients that one message names. */
const NAMED_CLIENTS_MAX = 50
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
    return { name, secure, warnings: [...notices, ...(await enforce(context, [volume.id]))] }
  })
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
    return withRevoked(CLIENT_ACCESS.write(definition, { ...access, secured }), [record.id])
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
  const admitted = clientsOf(context.pool.state.clientAccess, volume).flatMap(
    ({ name, fingerprint }) => [name, fingerprint],
  )
  const bricks = (await refreshBricks(context, [volume.id])).flatMap(
    ({ reply }) => reply?.bricks ?? [],
  )
  const outdated = bricks.find(({ state }) => state === 'outdated')
  if (outdated !== undefined) {
    const message = `Brick ${outdated.name} runs an earlier release. Run 'gluster pool restart' first.`
    throw new ManagementError('PEER_REFUSED', message)
  }
  const names = bricks
    .flatMap(({ users }) => users)
    .filter(({ credentials = '', fingerprint = credentials }) => !admitted.includes(fingerprint))
    // A client chooses its process name, which must not send control sequences to a terminal.
    .map(
      ({ address, process }) =>
        `${address.replace(/:\d+$/, '')} (${process.replace(/\p{Cc}/gu, '?')})`,
    )
  const distinct = [...new Set(names)].sort()
  if (distinct.length === 0) return undefined
  const more = distinct.length - NAMED_CLIENTS_MAX
  return distinct.slice(0, NAMED_CLIENTS_MAX).join(', ') + (more > 0 ? ` and ${more} more` : '')
}

/** The pool's authority, which its first use creates. */
async function requireAuthority({ pool }: CommandContext): Promise<KeyPair> {
  const known = CLIENT_ACCESS.read(pool.state.definition).authority
  if (known !== undefined) return known
  const created = await createClientAuthority(pool.env)
  const { authority = created } = await updateSection(pool, CLIENT_ACCESS, access => ({
    ...access,
    authority: access.authority ?? created,
  }))
  return authority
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
    const authority = await requireAuthority(context)
    const credentials = await issueCredentials(env.clock, authority, { name, isClient: true, days })
    const certificate = new X509Certificate(credentials)
    const record: ClientRecord = {
      name,
      fingerprint: certificate.fingerprint256,
      volumes: volumes.map(({ id }) => id),
      readOnly,
      created: isoTime(env.clock),
      expires: new Date(certificate.validTo).toISOString(),
    }
    const access = await updateSection(pool, CLIENT_ACCESS, before => withClient(before, record))
    const notices = volumes
      .filter(volume => !isSecure(access, volume))
      .map(
        volume =>
          `Volume ${volume.name} is not secure: it needs no credentials, and enforces none. ` +
          `Run 'gluster volume secure ${volume.name} on'.`,
      )
    const warnings = [...notices, ...(await enforce(context, record.volumes))]
    return { ...viewOf(state.definition, record), credentials, warnings }
  }, WITHOUT_SERVER_QUORUM)
}

function withClient(access: ClientAccess, record: ClientRecord): ClientAccess {
  const { clients } = access
  if (clients.some(({ name }) => name === record.name))
    throw new ManagementError('CLIENT_EXISTS', `Client ${record.name} already exists`)
  if (clients.length < CLIENT_LIMITS.clients) return { ...access, clients: [...clients, record] }
  throw new ManagementError('LIMIT_EXCEEDED', `A pool has at most ${CLIENT_LIMITS.clients} clients`)
}

/** When it resolves, the bricks that the warnings do not name have disconnected the client. */
export function revokeClient(context: CommandContext, name: string): Promise<RevokedClient> {
  const { state, store } = context.pool
  const find = (definition: Definition): ClientRecord => {
    const record = CLIENT_ACCESS.read(definition).clients.find(each => each.name === name)
    if (record !== undefined) return record
    throw new ManagementError('CLIENT_NOT_FOUND', `Client ${JSON.stringify(name)} does not exist`)
  }
  return context.change(async () => {
    const record = find(state.definition)
    await store.update(definition => withRevoked(definition, [find(definition).fingerprint]))
    const notices = state
      .volumes()
      .filter(volume => record.volumes.includes(volume.id) && !isSecure(state.clientAccess, volume))
      .map(volume => `Volume ${volume.name} is not secure, so the client can still use it.`)
    const warnings = [...notices, ...(await enforce(context, record.volumes))]
    return { ...viewOf(state.definition, record), warnings }
  }, WITHOUT_SERVER_QUORUM)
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
