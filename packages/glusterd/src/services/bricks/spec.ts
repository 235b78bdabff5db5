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
  const host = settings.bindAddress ?? brick.hostname
  const words = volfileArguments(settings, host, brickVolfileName(volume, brick))
  words.push('-p', pidFile)
  words.push('-S', socket)
  words.push('--brick-name', brick.path)
  words.push('-l', logFile)
  words.push('--xlator-option', `*-posix.glusterd-uuid=${serverId}`)
  words.push('--process-name', 'brick')
  words.push('--brick-port', String(port))
  words.push('--xlator-option', `${volume.name}-server.listen-port=${port}`)
  if (settings.bindAddress !== undefined) {
    const option = `${volume.name}-server.transport.socket.bind-address`
    words.push('--xlator-option', `${option}=${settings.bindAddress}`)
  }
  return {
    program: 'brick',
    sign: brick.path,
    volume: volume.name,
    host: brick.hostname,
    path: brick.path,
    pidFile,
    socket,
    logFile,
    words,
  }
}
