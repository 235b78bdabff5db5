/**
 * The files and command line of the self-heal daemon. Each volume has its own pid file, and all of
 * them name the same process.
 */

import { join } from 'node:path'
import { DAEMONS } from '@ashlar/contract'
import { type ProcessSpec, volfileArguments } from '../../system/launcher.ts'
import { ownHost, type Settings } from '../../system/settings.ts'
import type { SocketNamer } from '../../system/socket-name.ts'

/** The process name, which identifies the daemon in its command line. */
const HEAL_DAEMON = DAEMONS.selfHeal.process

/** Volfile id of the volume in the daemon. */
export function healVolfileId(volume: string): string {
  return `shd/${volume}`
}

export function healPidFile(settings: Settings, volume: string): string {
  return join(settings.runDirectory, 'shd', volume, `${volume}-shd.pid`)
}

/** The daemon as started for `volume`. Its socket stays named after that volume. */
export function healSpec(
  settings: Settings,
  serverId: string,
  nameSocket: SocketNamer,
  volume: string,
): ProcessSpec {
  const pidFile = healPidFile(settings, volume)
  const logFile = join(settings.logDirectory, 'glustershd.log')
  const socket = join(
    settings.runDirectory,
    nameSocket(join(settings.runDirectory, 'shd', volume, `run-${serverId}`)),
  )
  const words = volfileArguments(settings, ownHost(settings), healVolfileId(volume))
  words.push('-p', pidFile)
  words.push('-l', logFile)
  words.push('-S', socket)
  words.push('--xlator-option', `*replicate*.node-uuid=${serverId}`)
  words.push('--xlator-option', `*disperse*.node-uuid=${serverId}`)
  words.push('--process-name', HEAL_DAEMON)
  words.push('--client-pid=-6')
  return { program: 'client', sign: HEAL_DAEMON, pidFile, socket, logFile, words }
}
