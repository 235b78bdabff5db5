/**
 * BrickSpec: everything about a brick's process that follows from the brick: files, names and the
 * command line (`glusterd_volume_start_glusterfs`, glusterd-utils.c).
 */

import { join } from 'node:path'
import { type Brick, brickVolfileName, dashed, type Volume } from '../../model/volume/volume.ts'
import { type ProcessSpec, volfileArguments } from '../../system/launcher.ts'
import type { Settings } from '../../system/settings.ts'
import type { SocketNamer } from '../../system/socket-name.ts'

export interface BrickSpec extends ProcessSpec {
  readonly volume: string
  readonly host: string
  readonly path: string
}

/** The process of `brick` listening on `port`. */
export function brickSpec(
  settings: Settings,
  serverId: string,
  nameSocket: SocketNamer,
  volume: Volume,
  brick: Brick,
  port: number,
): BrickSpec {
  const name = dashed(brick.path)
  const directory = join(settings.runDirectory, 'vols', volume.name)
  const pidFile = join(directory, `${brick.hostname}-${name}.pid`)
  const socket = join(
    settings.runDirectory,
    nameSocket(join(directory, 'run', `${brick.hostname}-${name}`)),
  )
  const logFile = join(settings.logDirectory, 'bricks', `${name}.log`)
  const place = { volume: volume.name, host: brick.hostname, path: brick.path }
  const volfileId = brickVolfileName(volume, brick)
  return servedSpec(settings, serverId, { ...place, pidFile, socket, logFile }, { volfileId, port })
}

/** Adds the command line to the names and files of a brick, or of a daemon that is served like one. */
export function servedSpec(
  settings: Settings,
  serverId: string,
  brick: Omit<BrickSpec, 'program' | 'sign' | 'words'>,
  { volfileId, port }: { volfileId: string; port: number },
): BrickSpec {
  const { volume, pidFile, socket, logFile } = brick
  const host = settings.bindAddress ?? brick.host
  const words = volfileArguments(settings, host, volfileId)
  words.push('-p', pidFile)
  words.push('-S', socket)
  words.push('--brick-name', brick.path)
  words.push('-l', logFile)
  words.push('--xlator-option', `*-posix.glusterd-uuid=${serverId}`)
  words.push('--process-name', 'brick')
  words.push('--brick-port', String(port))
  words.push('--xlator-option', `${volume}-server.listen-port=${port}`)
  if (settings.bindAddress !== undefined) {
    const option = `${volume}-server.transport.socket.bind-address`
    words.push('--xlator-option', `${option}=${settings.bindAddress}`)
  }
  return { ...brick, program: 'brick', sign: brick.path, words }
}
