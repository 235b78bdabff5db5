/** Volumes: their life cycle and status. */

import { ManagementError, type VolumeProcesses } from '@ashlar/contract'
import { handle } from '../../pool/transport/procedure.ts'
import { CommandContext } from '../shared/command-context.ts'
import type { Feature } from '../shared/feature.ts'
import { volumeJob } from '../shared/jobs.ts'
import { STATUS } from '../shared/procedures.ts'
import { type StatusQuery, volumeProcesses } from '../shared/status.ts'
import { createVolume, deleteVolume, startVolume, stopVolume } from './lifecycle.ts'
import { localProcesses } from './local-status.ts'
import { renameVolume } from './rename.ts'

export function volumesFeature(context: CommandContext): Feature {
  return {
    routes: {
      listVolumes: () => context.pool.state.volumes().map(volume => context.view(volume)),
      createVolume: ({ body }) => createVolume(context, body),
      getVolume: ({ name }) => context.view(context.find(name)),
      deleteVolume: ({ name, query }) => deleteVolume(context, name, query.force),
      startVolume: ({ name, body }) => startVolume(context, name, body.force),
      stopVolume: ({ name, body }) => stopVolume(context, name, body.force),
      renameVolume: ({ name, body }) => renameVolume(context, name, body.name),
      getVolumeStatus: ({ name, query }) => volumeStatus(context, name, query),
    },
    procedures: [handle(STATUS, request => localProcesses(context, request))],
  }
}

async function volumeStatus(
  context: CommandContext,
  name: string,
  query: StatusQuery,
): Promise<VolumeProcesses> {
  const volume = context.find(name)
  if (volume.status !== 'started') {
    throw new ManagementError('VOLUME_NOT_STARTED', `Volume ${name} is not started`)
  }
  const plain = [query.brick, query.daemon, query.detail].every(each => each === undefined)
  const [processes, job] = await Promise.all([
    volumeProcesses(context, volume, query),
    plain ? volumeJob(context, volume) : undefined,
  ])
  return job === undefined ? processes : { ...processes, job }
}
