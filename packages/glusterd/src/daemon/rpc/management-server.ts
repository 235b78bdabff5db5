/**
 * glusterd's TCP server: the Handshake and Portmap programs for clients and bricks, and FETCHSPEC
 * notifications (xlators/mgmt/glusterd/src/glusterd-handshake.c, glusterd-pmap.c).
 */

import { chmodSync, rmSync } from 'node:fs'
import { isIP, isIPv6 } from 'node:net'
import { type Address, Dict, type Env, Errno, GLUSTERD_PORT, type TlsSettings } from '@ashlar/core'
import { REFUSAL_KEY, REFUSED_HOST_KEY, REFUSED_LACKS_KEY, SERVER_PROCESS_KEY } from '@ashlar/host'
import { openFilesMax } from '@ashlar/sys'
import {
  credentialsTls,
  type IncomingCall,
  RpcServer,
  type ServerConnection,
} from '@ashlar/transport'
import {
  AcceptStatus,
  callbackProgram,
  cliProgram,
  handshakeProgram,
  portmapProgram,
  portWatchProgram,
} from '@ashlar/wire'
import type { RefusedClients } from '../../features/access/hosts/refused-clients.ts'
import type { RollbackGuard } from '../../features/access/hosts/rollback-guard.ts'
import { fingerprintsOf, isSecure } from '../../model/definition/client-access.ts'
import { requiresPrivilegedPort } from '../../model/volume/access.ts'
import type { Brick, Volume } from '../../model/volume/volume.ts'
import type { PeerLinks } from '../../pool/peer-links.ts'
import type { Portmap } from '../../services/bricks/portmap.ts'
import type { LocalState } from '../../store/local-state.ts'
import { findSnapshotVolfile } from '../../store/snapshot-volfiles.ts'
import {
  findVolfile,
  forCredentials,
  type FoundVolfile,
  isTooLong,
} from '../../store/volfile-id.ts'
import { plainAddress } from '../../system/addresses.ts'
import { Callers, isPoolClient } from './callers.ts'
import { PortWatches } from './port-watches.ts'
import { withPartnerPort, withRemotePorts } from './relocated.ts'
import { VolfileUsers } from './volfile-users.ts'
import { handleVolumeQuery } from './volume-queries.ts'
import { unsupportedReason } from '../../model/support/unsupported.ts'

const { GETSPEC, EVENT_NOTIFY, GET_VOLUME_INFO, GET_SNAPSHOT_INFO, PING, SET_LK_VER } =
  handshakeProgram.procedures
const { PORTBYBRICK, BRICKBYPORT, SIGNIN, SIGNOUT } = portmapProgram.procedures

export interface ManagementServerDeps {
  readonly env: Env
  readonly state: LocalState
  readonly links: Pick<PeerLinks, 'members' | 'isMemberAddress'>
  readonly portmap: Portmap
  /** Set if clients must use TLS (`secure-access`). */
  readonly tls?: TlsSettings | undefined
  readonly refused?: Pick<RefusedClients, 'add'>
  readonly guard?: Pick<RollbackGuard, 'objection'>
  /** Absent: as many as descriptors allow. */
  readonly connectionsMax?: number
}

/** Requests of clients and bricks take a few KiB. */
const RECORD_BYTES_MAX = 1024 * 1024
/** At most half of the descriptors that glusterd may have: it needs some for its own files. */
const CONNECTIONS_MAX = 16_384

type GetspecArgs = { key: string; xdata: Dict | undefined }

export class ManagementServer {
  readonly #deps: ManagementServerDeps
  readonly #server: RpcServer
  readonly #users = new VolfileUsers()
  readonly #callers: Callers
  #port = GLUSTERD_PORT

  constructor(deps: ManagementServerDeps) {
    this.#deps = deps
    this.#callers = new Callers(deps.links)
    const connectionsMax =
      deps.connectionsMax ?? Math.min(CONNECTIONS_MAX, Math.floor(openFilesMax() / 2))
    // Watches must leave room for the connections on which clients learn of new volfiles.
    const watches = new PortWatches(deps.env, deps.portmap, connectionsMax / 2)
    this.#server = new RpcServer({
      env: deps.env,
      programs: [
        { program: handshakeProgram, handle: call => this.#handshake(call) },
        { program: portmapProgram, handle: call => this.#portmap(call) },
        {
          program: cliProgram,
          handle: call =>
            isPoolClient(call.connection)
              ? call.refuse(AcceptStatus.PROG_UNAVAIL)
              : handleVolumeQuery(deps.state, call),
        },
        {
          program: portWatchProgram,
          handle: call => {
            call.reply({})
            watches.watch(call.connection, (call.args as { brick: string }).brick)
          },
        },
      ],
      disconnected: connection => {
        watches.drop(connection)
        deps.portmap.drop(connection)
      },
      tls: () => deps.tls,
      poolTls: () =>
        deps.state.clientAccess.authority && credentialsTls(deps.state.credentialsFile),
      recordBytesMax: RECORD_BYTES_MAX,
      // Only bricks that have signed in are safe from eviction. Any host may fetch a volfile, and
      // an evicted client reconnects and fetches it again.
      connectionsMax,
    })
  }

  /** Rejects with a Node-style error when the address is taken. */
  async listen(address: Address): Promise<Address> {
    const bound = await this.#server.listen(address)
    if ('port' in bound) this.#port = bound.port
    return bound
  }

  /** Also serves glusterd's own user on a Unix socket. TCP suffices, so a failure is only logged. */
  async listenLocally(path: string): Promise<void> {
    try {
      rmSync(path, { force: true })
      await this.#server.listen({ path })
      chmodSync(path, 0o600)
    } catch (error) {
      this.#deps.env.log.warning('no socket for libgfapi', { reason: (error as Error).message })
    }
  }

  close(): Promise<void> {
    return this.#server.close()
  }

  /** Sends FETCHSPEC to the users of these volumes, or to every connection. */
  volfilesChanged(volumes?: readonly string[]): void {
    for (const connection of this.#server.connections) {
      if (volumes === undefined || this.#users.usesAny(connection, volumes))
        connection.callback(callbackProgram.procedures.FETCHSPEC, undefined)
    }
  }

  #handshake(call: IncomingCall): void {
    switch (call.row) {
      case GETSPEC:
        return this.#getspec(call as IncomingCall<GetspecArgs>)
      case EVENT_NOTIFY:
        this.#noteRefusal(call as IncomingCall<{ dict: Dict | undefined }>)
        // Rebalance progress is ignored: glusterd reads it from the job's state file.
        return call.reply({ ret: 0, errno: 0, dict: undefined })
      case GET_VOLUME_INFO:
        return this.#volumeInfo(call as IncomingCall<{ dict: Dict | undefined }>)
      case GET_SNAPSHOT_INFO:
        return call.reply({
          ret: 0,
          errno: 0,
          errstr: '',
          dict: new Dict().setInt('snap-count', 0),
        })
      case PING:
        return call.reply({ ret: 0, errno: 0, xdata: Buffer.alloc(0) })
      case SET_LK_VER: {
        const { version } = call.args as { version: number }
        return call.reply({ ret: 0, errno: 0, version })
      }
      default:
        return call.refuse(AcceptStatus.PROC_UNAVAIL)
    }
  }

  #noteRefusal({ connection, args: { dict } }: IncomingCall<{ dict: Dict | undefined }>): void {
    // The address becomes part of a command that health suggests.
    const host = plainAddress(dict?.getString(REFUSED_HOST_KEY) ?? '')
    const lacks = dict?.getString(REFUSED_LACKS_KEY)
    if (isIP(host) === 0 || (lacks !== 'listed address' && lacks !== 'privileged port')) return
    if (!this.#callers.isLocalOperator(connection)) return
    const spec = findVolfile(this.#deps.state, dict?.getString('volfile-key') ?? '', true)
    if (spec !== undefined) this.#deps.refused?.add(spec.origin ?? spec.volume, { host, lacks })
  }

  #getspec(call: IncomingCall<GetspecArgs>): void {
    const { key, xdata } = call.args
    const refuse = (errno: number): void =>
      call.reply({ ret: -1, errno, spec: '', xdata: undefined })
    if (isTooLong(key)) return refuse(Errno.EINVAL)
    const spec = this.#volfileFor(call)
    this.#users.requested(call.connection, spec)
    // A client gets no volfile of a stopped volume, so that its mount fails without a timeout.
    if (spec === undefined || (!spec.internal && spec.volume.status !== 'started')) {
      this.#deps.env.log.warning('no volfile for this id', { id: key })
      return refuse(Errno.ENOENT)
    }
    // Bricks are still served, for GlusterFS's clients that have mounted before the takeover.
    const objection = this.#deps.guard?.objection
    const refusal =
      (objection && `the server does not serve: ${objection}`) ??
      this.#clientRefusal(call.connection, spec.origin ?? spec.volume) ??
      (spec.brick ? undefined : unsupportedReason(spec.volume))
    if (refusal !== undefined) {
      const reason = new Dict().setString(REFUSAL_KEY, refusal)
      return call.reply({ ret: -1, errno: Errno.EACCES, spec: '', xdata: reason })
    }
    // A process that sends no op-versions is GlusterFS 3.3.
    const oldest = xdata === undefined ? 1 : xdata.getNumber('min-op-version')
    const newest = xdata === undefined ? 1 : xdata.getNumber('max-op-version')
    if (oldest === undefined || newest === undefined) return refuse(Errno.EINVAL)
    const needed = spec.volume.clientOpVersion
    if (!spec.internal && (oldest > needed || newest < needed)) return refuse(Errno.EOPNOTSUPP)
    // A client tries `remote-port` in cleartext first, so glusterfind would find a brick with TLS down.
    const usesPortmap = spec.origin !== undefined || call.args.key.startsWith('+uncached/')
    const relocated = (): string =>
      spec.brick
        ? withPartnerPort(spec.text, this.#port)
        : withRemotePorts(spec.text, spec.volume, brick =>
            brick !== undefined && !usesPortmap ? this.#remotePort(brick) : this.#port,
          )
    const text = this.#port === GLUSTERD_PORT ? spec.text : relocated()
    // Bricks and daemons belong to this glusterd and must not fall back to another.
    const servers = spec.internal ? undefined : this.#otherServers()
    call.reply({ ret: Buffer.byteLength(text), errno: 0, spec: text, xdata: servers })
  }

  #volfileFor({ connection, args }: IncomingCall<GetspecArgs>): FoundVolfile | undefined {
    const { state } = this.#deps
    const full = this.#callers.isOnServer(connection) && findVolfile(state, args.key, true)
    const trusted = full && this.#mayHavePassword(connection, args, full) ? full : undefined
    const spec = trusted ?? findVolfile(state, args.key, false)
    if (spec === undefined || connection.certificate?.poolRole === undefined) return spec
    return forCredentials(state, spec, trusted === undefined ? 'plain' : 'trusted')
  }

  /**
   * For a caller on a server. Any user there gets the password of a volume that admits unprivileged
   * ports, as in GlusterFS. A mount of a secure volume needs credentials on a server too.
   */
  #mayHavePassword(connection: ServerConnection, args: GetspecArgs, spec: FoundVolfile): boolean {
    const volume = spec.origin ?? spec.volume
    if (requiresPrivilegedPort(volume.options) && !this.#callers.isOperator(connection))
      return false
    if (spec.internal || !isSecure(this.#deps.state.clientAccess, volume)) return true
    return (
      connection.certificate?.poolRole === 'server' || args.xdata?.has(SERVER_PROCESS_KEY) === true
    )
  }

  /** Why the connection's credentials are not valid for the volume. The bricks check that too. */
  #clientRefusal({ certificate }: ServerConnection, volume: Volume): string | undefined {
    if (certificate?.poolRole !== 'client') return undefined
    const { clients } = this.#deps.state.clientAccess
    const client = clients.find(each => fingerprintsOf(each).includes(certificate.fingerprint))
    const subject = `the credentials of client ${JSON.stringify(certificate.name)}`
    if (client === undefined) return `${subject} are revoked`
    return client.volumes.includes(volume.id)
      ? undefined
      : `${subject} are not for volume ${volume.name}`
  }

  /**
   * A local brick's own port, which it keeps across restarts if it can. For any other brick the port
   * of its server's glusterd, where the client then asks the portmap.
   */
  #remotePort({ peer, path }: Brick): number {
    const { state, portmap } = this.#deps
    const own = peer === state.serverId ? (portmap.port(path) ?? state.port(path)) : 0
    return own === 0 ? this.#port : own
  }

  /** The volfile servers that a client can fall back to, the connected ones first. */
  #otherServers(): Dict | undefined {
    const members = this.#deps.links.members()
    if (members.length === 0) return undefined
    const list = members
      .toSorted((a, b) => Number(b.connected) - Number(a.connected))
      .map(({ host }) => `${isIPv6(host) ? `[${host}]` : host}:${this.#port} `)
    return new Dict().setString('cluster.brick-vol-servers', list.join(''))
  }

  #volumeInfo(call: IncomingCall<{ dict: Dict | undefined }>): void {
    const name = call.args.dict?.getString('volname') ?? ''
    const { state } = this.#deps
    const key = name.replace(/^\/+/, '')
    const volume = state.volume(key) ?? findSnapshotVolfile(state, key, false)?.volume
    if (volume === undefined) {
      return call.reply({
        ret: -1,
        errno: Errno.EINVAL,
        errstr: `Volume ${name} does not exist`,
        dict: undefined,
      })
    }
    const dict = new Dict().setString('volume_id', volume.id)
    call.reply({ ret: 0, errno: 0, errstr: '', dict })
  }

  #portmap(call: IncomingCall): void {
    const { portmap } = this.#deps
    switch (call.row) {
      case PORTBYBRICK: {
        const { brick } = call.args as { brick: string }
        const port = portmap.port(brick)
        return call.reply({
          ret: port === undefined ? -1 : 0,
          errno: 0,
          status: port === undefined ? -1 : 0,
          port: port ?? 0,
        })
      }
      case BRICKBYPORT: {
        const brick = portmap.brickAt((call.args as { port: number }).port)
        const ret = brick === undefined ? -1 : 0
        return call.reply({ ret, errno: 0, status: ret, brick: brick ?? '' })
      }
      case SIGNIN: {
        const { brick, port, pid } = call.args as { brick: string; port: number; pid: number }
        if (!this.#callers.isLocalOperator(call.connection))
          return call.reply({ ret: -1, errno: Errno.EPERM })
        call.connection.known()
        this.#deps.env.log.info('brick signed in', { brick, port, pid })
        const moved = portmap.port(brick) !== port
        portmap.signIn(brick, port, pid, call.connection)
        if (moved && this.#port !== GLUSTERD_PORT) this.volfilesChanged()
        return call.reply({ ret: 0, errno: 0 })
      }
      case SIGNOUT: {
        const { brick } = call.args as { brick: string }
        if (this.#callers.isLocalOperator(call.connection)) portmap.signOut(brick)
        return call.reply({ ret: 0, errno: 0 })
      }
      default:
        return call.refuse(AcceptStatus.PROC_UNAVAIL)
    }
  }
}
