/**
 * `volume rename`. No brick is touched: the brick ids keep the old name, and so do the translators
 * whose names are stored in xattrs (see `translatorPrefix`).
 */

import { ManagementError, type VolumeView } from '@ashlar/contract'
import { withoutVolume, withVolume } from '../../model/definition/definition.ts'
import { changed } from '../../model/volume/volume.ts'
import type { CommandContext } from '../shared/command-context.ts'
import { refuseSharedFileNames } from '../shared/placement.ts'
import { requireUnusedName } from './lifecycle.ts'

export function renameVolume(
  context: CommandContext,
  name: string,
  newName: string,
): Promise<VolumeView> {
  return context.change(async () => {
    const { links, store } = context.pool
    context.find(name)
    await links.check()
    if (links.members().some(link => !link.connected)) {
      throw new ManagementError('PEER_UNREACHABLE', 'Some of the peers are down')
    }
    await store.update(definition => {
      const volume = context.find(name)
      if (volume.status === 'started') {
        throw new ManagementError('VOLUME_STARTED', `Volume ${name} must be stopped to be renamed`)
      }
      requireUnusedName(context, newName)
      refuseSharedFileNames(newName, [], volume.bricks)
      context.requireIdle(definition, name)
      context.requireIdle(definition, newName)
      context.jobs.requireNonePending(definition, name, 'rename')
      return withVolume(withoutVolume(definition, name), changed(volume, { name: newName }))
    })
    const applied = await context.apply()
    return context.view(context.find(newName), applied)
  })
}
