/**
 * The files and command line of the self-heal daemon. Each volume has its own pid file, and all of
 * them name the same process.
 */

import { join } from 'node:path'
import { GLUSTERD_PORT, parseBoolean } from '@ashlar/core'
import type { ProcessSpec } from '../../system/launcher.ts'
import type { SocketNamer } from '../../system/socket-name.ts'
import { isReplicated, type Volume } from '../../model/volume/volume.ts'
import { ownHost, type Settings } from '../../system/settings.ts'

/** The process name, which identifies the daemon in its command line. */
export const HEAL_DAEMON = 'glustershd'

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
  const words = ['-s', ownHost(settings)]
  if (settings.port !== GLUSTERD_PORT) words.push('--volfile-server-port', String(settings.port))
  words.push('--volfile-id', healVolfileId(volume))
  words.push('-p', pidFile)
  words.push('-l', logFile)
  words.push('-S', socket)
  words.push('--xlator-option', `*replicate*.node-uuid=${serverId}`)
  words.push('--xlator-option', `*disperse*.node-uuid=${serverId}`)
  words.push('--process-name', HEAL_DAEMON)
  words.push('--client-pid=-6')
  return { program: 'client', sign: HEAL_DAEMON, pidFile, socket, logFile, words }
}

/** True for replicated and dispersed volumes. */
export function canHeal(volume: Volume): boolean {
  return isReplicated(volume) || volume.kind === 'disperse'
}

/** The option that enables the daemon for the volume. */
export function healSwitch(volume: Volume): string {
  return volume.kind === 'disperse' ? 'cluster.disperse-self-heal-daemon' : SWITCH
}

const SWITCH = 'cluster.self-heal-daemon'

/** The value of that option. Default: on. */
export function healIsEnabled(volume: Volume): boolean {
  return parseBoolean(volume.options.get(healSwitch(volume)) ?? 'on') === true
}
