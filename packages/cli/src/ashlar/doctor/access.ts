/** Checks which hosts a volume admits. */

import {
  admitsAnyHost,
  allowedHostsOf,
  isProtectedShare,
  type ShareAccess,
  shareAccessText,
  type VolumeView,
} from '@ashlar/contract'
import { parseBoolean } from '@ashlar/core'
import { type Finding, ok, warning } from './finding.ts'

export function checkAccess(volume: VolumeView, shares: readonly ShareAccess[] = []): Finding {
  const mounts = checkMounts(volume)
  if (shares.length === 0) return mounts
  const through = shares.map(shareAccessText).join(' ')
  if (mounts.level !== 'ok') return { ...mounts, message: `${mounts.message} ${through}` }
  const message = `For mounts, ${mounts.message}. ${through}`
  if (!isEncrypted(volume) || shares.every(isProtectedShare)) return ok('access', message)
  const fix = "Keep NFS to a trusted network, and repeat an SMB share's command with 'encrypt on'."
  return warning('access', message, fix)
}

function optionOf({ options }: VolumeView, wanted: string): string | undefined {
  return options.find(({ key }) => key === wanted)?.value
}

function isEncrypted(volume: VolumeView): boolean {
  return volume.secure === true || parseBoolean(optionOf(volume, 'server.ssl') ?? 'off') === true
}

function checkMounts(volume: VolumeView): Finding {
  const { name, secure } = volume
  if (secure === true) return ok('access', `volume ${name} admits only clients with credentials`)
  if (isEncrypted(volume))
    return ok('access', `volume ${name} admits only clients with a trusted certificate`)
  const allowed = allowedHostsOf(volume)
  if (!admitsAnyHost(allowed)) return ok('access', `volume ${name} admits only ${allowed}`)
  return warning(
    'access',
    `Volume ${name} admits any host that can reach its ports, as root.`,
    `Run 'gluster volume secure ${name} on', or set auth.allow.`,
  )
}
