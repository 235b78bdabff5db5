/** Shares: SMB and NFS through the distribution's Samba and NFS-Ganesha, over mounts that glusterd keeps. */

import { ManagementError } from '@ashlar/contract'
import { isOn } from '../../model/volgen/switches.ts'
import { handle } from '../../pool/transport/procedure.ts'
import { Periodic } from '../../system/periodic.ts'
import type { Occurrence } from '../events/catalog.ts'
import type { CommandContext } from '../shared/command-context.ts'
import type { Feature } from '../shared/feature.ts'
import { unknownUserNotices } from './admitted.ts'
import { ShareCommands } from './commands.ts'
import { ShareMonitor } from './monitor.ts'
import { SHARE_CHECK, SHARE_STATE } from './procedures.ts'
import { SHARES, shareKey } from './records.ts'
import { hasModule, SEARCH_MODULE } from './samba.ts'
import { ShareService } from './service.ts'

const POLL_MS = 5000

export function sharesFeature(
  context: CommandContext,
  record: (occurrences: readonly Occurrence[]) => void,
): Feature {
  const service = new ShareService(context)
  const monitor = new ShareMonitor(context.pool, service, record)
  const commands = new ShareCommands(context, record)
  const poll = new Periodic(context.pool.env, 'checking the shares', POLL_MS, () => monitor.poll())
  return {
    routes: {
      listShares: ({ name, query }) => commands.list(name, query.protocol),
      setShare: ({ name, body }) => commands.set(name, body),
      removeShare: ({ name, body }) => commands.remove(name, body),
    },
    procedures: [
      handle(SHARE_CHECK, async ({ protocol, name, share }) => {
        service.check(protocol, name, share)
        await service.tryMount(share)
        const notices = await unknownUserNotices(share.users)
        if (share.nameSearch === true && !hasModule(SEARCH_MODULE))
          notices.push(`Samba lacks the module ${SEARCH_MODULE}, so name-search has no effect`)
        const { included, gateway } = service.files[protocol]
        return { restart: !included && gateway.pid() !== undefined, notices }
      }),
      handle(SHARE_STATE, async ({ key, settle }) => {
        const instance = service.wanted().find(({ share }) => shareKey(share) === key)
        if (instance === undefined) return { reason: 'Its server has not applied the change yet.' }
        if (settle) await service.settled(instance)
        const reason = (await monitor.outage(instance))?.reason
        const notices = service.files[instance.share.protocol].notices(
          context.pool.env.clock.wall().sec * 1000,
        )
        return { reason, mountFailure: service.mountFailures.get(instance.id), notices }
      }),
    ],
    services: [service],
    vetoOptions(volume, next) {
      if (!isOn(next, 'features.shard') || isOn(volume.options, 'features.shard')) return
      // The share's mount would keep its graph, and serve only the first block of each new file.
      const share = SHARES.read(context.pool.state.definition).find(
        ({ volumeId, directory }) => volumeId === volume.id && directory !== '/',
      )
      if (share === undefined) return
      throw new ManagementError(
        'SHARE_REFUSED',
        `A sharded volume can only be shared whole: switch the share ${share.name} off first`,
      )
    },
    vetoDetach(serverId) {
      const share = SHARES.read(context.pool.state.definition).find(
        each => each.serverId === serverId,
      )
      if (share === undefined) return
      throw new ManagementError(
        'PEER_REFUSED',
        `The server offers the share ${share.name}: move it, or switch it off`,
      )
    },
    dropRecords(from, volume) {
      const shares = SHARES.read(from)
      const others = shares.filter(({ volumeId }) => volumeId !== volume.id)
      return { rest: others.length < shares.length ? SHARES.write(from, others) : from, done: true }
    },
    problems: () => monitor.problems(),
    start() {
      service.markPending()
      poll.wake(POLL_MS)
    },
    stop: () => poll.stop(),
  }
}
