/**
 * What protocol/server reports to `volume status`: its clients, their open files and their calls.
 */

import { addressText, type Dropout, type Fd } from '@ashlar/core'
import type { IncomingCall } from '@ashlar/transport'
import { type CompoundStep, compoundProgram } from '@ashlar/wire'
import type { ActivitySample } from './activity.ts'
import type { Brick } from './brick.ts'
import type { ExclusionReport, ExclusionRequest } from './exclusion.ts'
import type { DropoutQuery } from './liveness/dropouts.ts'
import type { Session } from './session.ts'

/** Open files of a client by their numbers, as they are now. */
export interface OpenFiles extends Iterable<[number, Fd]> {
  readonly size: number
  /** The client's current limit. */
  readonly max: number
  /** The number that the next one gets. */
  readonly firstFree: number
}

/** A client that is admitted. */
export interface ServedClient {
  /** `HOST:PORT`. */
  readonly hostname: string
  /** Its process name: `fuse`, `glustershd` … */
  readonly name: string
  /** The name in its verified certificate; undefined without TLS. */
  readonly certificateName?: string | undefined
  /** The name that it claims for its credentials, also without TLS. */
  readonly announcedName?: string | undefined
  readonly announcedFingerprint?: string | undefined
  /** It has presented the volume's password. */
  readonly trusted?: boolean
  /** The directory that it has mounted; '' for the whole volume. */
  readonly subdirectory?: string
  readonly opVersion: number
  /** Bytes received from and sent to the client on this connection. */
  readonly bytesRead: number
  readonly bytesWritten: number
  readonly fds: OpenFiles
}

/** A call that has no reply yet. */
export interface PendingCall {
  /** `HOST:PORT`, or the path of a unix socket. */
  readonly client: string
  /** As sent by the client, before any squashing. */
  readonly uid: number
  readonly gid: number
  readonly pid: number
  /** Its number (xid) on its connection. */
  readonly unique: number
  /** The translator that received it. */
  readonly translator: string
  /** `SUBVOLUME->FOP`, or only the fop before admission. */
  readonly call: string
}

/** The server's clients and calls as they are now. */
export interface ServerControl {
  servedClients(): Iterable<ServedClient>
  pendingCalls(): Iterable<PendingCall>
  dropouts(query: DropoutQuery): Dropout[]
  /** Resolves after `ms`. */
  activity(request: { ms: number }): Promise<ActivitySample>
  exclude(request: ExclusionRequest): Promise<ExclusionReport>
}

export function servedClient(session: Session): ServedClient {
  const { connection, processName, announcedName, trusted, opVersion, fds } = session
  const { bytesReceived, bytesSent } = connection.rpc
  return {
    hostname: addressText(connection.remote),
    name: processName,
    certificateName: connection.certificate?.name,
    announcedName,
    announcedFingerprint: session.announcedFingerprint,
    trusted,
    subdirectory: session.applicant.subdirectory,
    opVersion,
    bytesRead: bytesReceived,
    bytesWritten: bytesSent,
    fds,
  }
}

/** `brick` is where the client's fops go, once it is admitted. */
export function pendingCall(call: IncomingCall, translator: string, brick?: Brick): PendingCall {
  const { connection, credential, xid } = call
  const { uid, gid, pid } = credential
  const fop = fopNames(call)
  return {
    client: addressText(connection.remote),
    uid,
    gid,
    pid,
    unique: xid,
    translator,
    call: brick === undefined ? fop : `${brick.child.name}->${fop}`,
  }
}

/** `lk`; of a compound its steps: `compound(entrylk,xattrop,create)`. */
function fopNames({ row, args }: IncomingCall): string {
  const name = row.name.toLowerCase()
  if (row.name !== compoundProgram.procedures.COMPOUND.name) return name
  const steps = (args as readonly CompoundStep[]).map(step => step.row.name.toLowerCase())
  return `${name}(${steps.join(',')})`
}
