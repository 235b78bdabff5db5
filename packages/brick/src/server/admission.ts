/**
 * SETVOLUME, which admits a connection as a client of a brick. The checks run in GlusterFS's order,
 * because clients decide from the first failure whether to retry
 * (xlators/protocol/server/src/server-handshake.c).
 */

import {
  Dict,
  Errno,
  type Failure,
  type Gfid,
  gfidText,
  Level,
  type OptionValues,
  parseGfid,
  type RefusedClient,
  ROOT_CTX,
  ROOT_GFID,
  sharedLevel,
  type Subvolume,
} from '@ashlar/core'
import {
  ANNOUNCED_GENERATION,
  CLIENT_TOKEN,
  healGenerationOf,
  isClientToken,
  isOutdatedHealer,
  OUTDATED_HEALER,
} from '@ashlar/formats'
import { fopProgram } from '@ashlar/wire'
import { type AuthSettings, hasPassword, refusal } from './authentication.ts'
import type { Brick } from './brick.ts'
import { EntryLoc, InodeLoc } from './brick-loc.ts'
import type { FilesShare } from './fd-table.ts'
import type { Fence } from './fence.ts'
import type { ServerOptions } from './options.ts'
import { refusalAdvice } from './refusal-advice.ts'
import { certificateRefusal, isReadOnly } from './secure-volume.ts'
import { Session } from './session.ts'
import type { ServerConnection } from '@ashlar/transport'

/** Components of a subdirectory mount's path. */
const SUBDIRECTORY_DEPTH_MAX = 256

const OLD_CLIENT =
  'this client runs Ashlar 0.4 or earlier, which the server no longer supports. Upgrade the client to 0.5.0 or later'

export interface AdmissionSettings extends AuthSettings {
  readonly options: OptionValues<ServerOptions>
  readonly bricks: ReadonlyMap<string, Brick>
  readonly volumeId: string | undefined
  readonly healGeneration: number
  readonly fence: Fence
  /** False while the brick's own stack is down. */
  readonly childUp: (brick: Subvolume) => boolean
  /** The limit on open files, shared by all clients. */
  readonly files: FilesShare
}

export interface Refused {
  readonly errno: Errno
  readonly reason: string
  /** Set if the operator may want to admit the client. */
  readonly client?: RefusedClient
}

export interface Admitted {
  readonly session: Session
  readonly brick: Brick
}

/** Admits the client, or returns the reason for rejecting it. */
export async function admit(
  connection: ServerConnection,
  asked: Dict,
  settings: AdmissionSettings,
): Promise<Admitted | Refused> {
  const name = asked.getString('remote-subvolume')
  if (name === undefined) return refuse(Errno.EINVAL, 'No remote-subvolume option specified')
  const brick = settings.bricks.get(name)
  if (brick === undefined) {
    return refuse(Errno.ENOENT, `remote-subvolume "${name}" is not found`)
  }
  if (!settings.childUp(brick.child)) return refuse(Errno.EAGAIN, 'xlator graph is not ready')
  const client = asked.getString('process-uuid')
  if (client === undefined || client === '') return refuse(Errno.EINVAL, 'UUID not specified')
  const token = asked.getString(CLIENT_TOKEN)
  if (token !== undefined && !isClientToken(token))
    return refuse(Errno.EINVAL, `${CLIENT_TOKEN} must be 32 hexadecimal digits`)
  const volumeId = asked.getString('volume-id')
  if (
    volumeId !== undefined &&
    settings.volumeId !== undefined &&
    parseGfid(volumeId) !== parseGfid(settings.volumeId)
  ) {
    return refuse(Errno.EINVAL, 'Volume-ID different, possible case of same brick re-used')
  }
  const fops = asked.getNumber('fops-version')
  if (fops !== undefined && fops !== fopProgram.number) {
    return refuse(Errno.EINVAL, `version mismatch: client(${fops}) - server(${fopProgram.number})`)
  }
  const subdirectory = asked.getString('subdir-mount') ?? ''
  const username = asked.getString('username')
  const password = asked.getString('password')
  const healGeneration = healGenerationOf(asked)
  const { certificate } = connection
  const unlisted = certificateRefusal(certificate, settings.options)
  if (unlisted !== undefined) return refuse(Errno.EACCES, `Authentication failed: ${unlisted}`)
  const applicant = {
    address: connection.remote,
    tlsName: certificate?.name,
    poolRole: certificate?.poolRole,
    username,
    password,
    subdirectory,
    healGeneration,
  }
  const why = await refusal(name, applicant, settings)
  if (why !== undefined) {
    const { remote } = connection
    if (why.lacks === undefined || 'path' in remote) return refuse(Errno.EACCES, why.reason)
    const refused = { host: remote.host, lacks: why.lacks }
    const byCredentials = settings.options['admit-by-credentials']
    const advice = refusalAdvice(refused, asked.getString('volfile-key'), byCredentials)
    return { errno: Errno.EACCES, reason: `${why.reason}. ${advice}`, client: refused }
  }
  const level = asked.has('ashlar-client') ? sharedLevel(asked) : Level.GLUSTERFS
  // An old client shows the reason to its user only with EACCES.
  if (level === undefined) return refuse(Errno.EACCES, OLD_CLIENT)
  if (isOutdatedHealer(healGeneration, settings.healGeneration))
    return refuse(Errno.EAGAIN, OUTDATED_HEALER)
  const root = await rootOf(brick, subdirectory)
  if (typeof root !== 'string') {
    return refuse(root.errno, rootErrorMessage(subdirectory, root.errno))
  }
  const trusted = hasPassword(name, applicant, settings)
  const session = new Session({
    connection,
    client,
    applicant,
    rootGfid: root === ROOT_GFID ? undefined : root,
    processName: asked.getString('process-name') ?? '',
    announcedName: asked.getString('credentials-name'),
    announcedFingerprint: asked.getString('credentials-fingerprint'),
    version: asked.getString('client-version') ?? '',
    opVersion: asked.getNumber('opversion') ?? 0,
    level,
    trusted,
    outsider: !trusted && settings.texts.has(`auth.login.${name}.allow`),
    files: settings.files,
  })
  session.readOnly = isReadOnly(certificate, settings.options)
  session.token = token
  // A partner writes no files, so its volfile may be outdated.
  if (!session.isPartner) session.brickGeneration = asked.getNumber(ANNOUNCED_GENERATION)
  const fenced = settings.fence.refusal(session)
  return fenced === undefined ? { session, brick } : refuse(Errno.EAGAIN, fenced)
}

function refuse(errno: Errno, reason: string): Refused {
  return { errno, reason }
}

function rootErrorMessage(subdirectory: string, errno: Errno): string {
  if (subdirectory === '') return 'the root of the brick cannot be looked up'
  return errno === Errno.ENOTDIR
    ? `subdirectory for mount "${subdirectory}" is not a directory`
    : `subdirectory for mount "${subdirectory}" is not found`
}

/** Looks up the session's root and returns its gfid. This also checks that the brick works. */
async function rootOf(brick: Brick, subdirectory: string): Promise<Gfid | Failure> {
  const rootLoc = new InodeLoc(brick.inodes, ROOT_GFID)
  const root = await brick.child.lookup(ROOT_CTX, { loc: rootLoc })
  rootLoc.release()
  if (!root.ok) return root
  const names = subdirectory.split('/').filter(name => name !== '' && name !== '.')
  if (names.length > SUBDIRECTORY_DEPTH_MAX || names.includes('..')) {
    return { ok: false, errno: Errno.ENOENT }
  }
  let at: Gfid = ROOT_GFID
  for (const name of names) {
    const loc = new EntryLoc(brick.inodes, at, name)
    const reply = await brick.child.lookup(ROOT_CTX, { loc })
    if (reply.ok) loc.learn(reply.stat.gfid, reply.stat.type)
    loc.release()
    if (!reply.ok) return { ok: false, errno: Errno.ENOENT }
    if (!reply.stat.isDirectory) return { ok: false, errno: Errno.ENOTDIR }
    at = reply.stat.gfid
  }
  return at
}

/** The reply's dict of a successful SETVOLUME. */
export function setvolumeReply(processUuid: string, volumeId: string | undefined): Dict {
  const dict = new Dict()
    .setString('ERROR', 'Success')
    .setString('process-uuid', processUuid)
    .setUint('clnt-lk-version', 0)
    .setInt('child_up', 1)
  const id = volumeId === undefined ? undefined : parseGfid(volumeId)
  if (id !== undefined) dict.setString('volume-id', gfidText(id))
  return dict
}
