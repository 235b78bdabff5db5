/** Sentences about a share, for its status and for the command that sets it. */

import { shareAccessText } from '@ashlar/contract'
import { isOn } from '../../model/volgen/switches.ts'
import type { Volume } from '../../model/volume/volume.ts'
import type { Share } from './records.ts'

/** The ways in which the share is more open than an operator would assume. */
export function exposuresOf(share: Share, volume: Volume, secure: boolean): string[] {
  const exposures: string[] = []
  if (secure || isOn(volume.options, 'server.ssl'))
    exposures.push(`The volume's credentials do not apply here. ${shareAccessText(share)}`)
  if (share.protocol === 'nfs' && share.privilegedPorts !== true)
    exposures.push(
      "It accepts unprivileged ports, so any user of an admitted host can impersonate the others. To prevent that, repeat its command with 'privileged-ports on'.",
    )
  return exposures
}

/** `restart`: the gateway has started without the include file. */
export function setupNotices(share: Share, volume: Volume, restart: boolean): string[] {
  const notices: string[] = []
  const nfs = share.protocol === 'nfs'
  if (!nfs && !isOn(volume.options, 'features.uss'))
    notices.push(`For Previous Versions: gluster volume set ${volume.name} features.uss on`)
  if (nfs && isOn(volume.options, 'server.root-squash'))
    notices.push(
      'NFS-Ganesha opens files as root, so server.root-squash can deny clients their own files',
    )
  if (nfs && restart)
    notices.push(
      "NFS-Ganesha reads its global settings at its start: run 'systemctl restart nfs-ganesha' once on the share's server",
    )
  if (nfs && !share.lastingHandles)
    notices.push(
      "Only a server's first NFS share has lasting handles. The clients of this one must mount again when its server or its volume has restarted",
    )
  return notices
}
