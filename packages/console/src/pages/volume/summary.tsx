/** A volume's problems, figures, job, bricks and charts. */

import { type InventoryVolume, type PoolJob, sizeText } from '@ashlar/contract'
import { Stack, Text } from '@mantine/core'
import { useJobs, useVolumeDefinition } from '../../api/queries.ts'
import { ActivityPanel } from '../../charts/activity-panel.tsx'
import { count, formatNumber } from '../../format.ts'
import { MountCommand } from '../../ui/mount-command.tsx'
import { Panel } from '../../ui/panel.tsx'
import { ProblemsPanel } from '../../ui/problems-panel.tsx'
import { Stat, Stats } from '../../ui/stat.tsx'
import { hasRedundancy, VOLUME_TYPES } from '../../volume-types.ts'
import { JobRow, isOpen } from '../jobs/job-row.tsx'
import { ProtectionPanel } from '../protection/protection-panel.tsx'
import { UsableSpaceBar, usableSpace } from '../volumes/usable-space.tsx'
import { AdmittedHostsPanel } from './admitted-hosts-panel.tsx'
import { BricksPanel } from './bricks-panel.tsx'
import { ClientsInUse } from './clients-in-use.tsx'
import { RetentionPanel } from './retention-panel.tsx'

export function Summary({ volume }: { volume: InventoryVolume }) {
  const { name, health } = volume
  const jobs = useJobs().data?.filter(job => job.volumeId === volume.id && isShown(job)) ?? []
  return (
    <Stack gap="lg">
      <ProblemsPanel problems={health.problems} />
      <Figures volume={volume} />
      {jobs.length > 0 && (
        <Panel flush title="Jobs">
          {jobs.map(job => (
            <JobRow key={job.id} job={job} />
          ))}
        </Panel>
      )}
      {volume.retention !== undefined && <RetentionPanel retention={volume.retention} />}
      <BricksPanel volume={volume} />
      <ProtectionPanel volume={volume} />
      <ActivityPanel volume={name} />
      {volume.status === 'started' && (
        <Panel title="Clients">
          <Stack gap="xs">
            <ClientsInUse name={name} />
          </Stack>
        </Panel>
      )}
      <AdmittedHostsPanel name={name} />
      <MountingPanel volume={volume} />
    </Stack>
  )
}

/** The pool lists only the latest rebalance of a volume, so that stays after its end. */
function isShown(job: PoolJob): boolean {
  const { kind, servers } = job
  return (
    isOpen(job) ||
    kind === 'rebalance' ||
    kind === 'fix-layout' ||
    (kind === 'grow' && servers.length > 0)
  )
}

function MountingPanel({ volume: { name, type, status } }: { volume: InventoryVolume }) {
  const secure = useVolumeDefinition(name).data?.secure === true
  const conditions = [
    status !== 'started' && 'Start the volume first.',
    `As root, on ${secure ? 'a client that has credentials for this secure volume' : 'an admitted host'}.`,
    (secure || VOLUME_TYPES[type].striped) &&
      'It needs Ashlar’s client: that of GlusterFS cannot use this command.',
  ]
  return (
    <Panel title="Mounting" description={conditions.filter(Boolean).join(' ')}>
      <MountCommand name={name} client={secure ? 'CLIENT' : undefined} />
    </Panel>
  )
}

function Figures({ volume }: { volume: InventoryVolume }) {
  const { quota, sizeBytes, sets, pendingHeals, splitBrains } = volume
  const bricks = sets.flatMap(set => set.bricks)
  const online = bricks.filter(brick => brick.state === 'online')
  const servers = new Set(bricks.map(brick => brick.serverId))
  const started = volume.status === 'started'
  const heals = hasRedundancy(volume)
  const space = usableSpace(volume)
  const limit = quota && sizeText(quota.limitBytes)
  const origin = sizeBytes === null ? 'Created from given bricks' : 'Guides placement; not a quota'
  return (
    <Stats>
      <Stat
        label="Usable space"
        value={space ? `${sizeText(space.freeBytes)} free` : (limit ?? '–')}
      >
        <UsableSpaceBar volume={volume} />
        {space && quota === undefined && (
          <Text inherit mt={6}>
            Use is that of the disks: it includes other volumes and files there.
          </Text>
        )}
      </Stat>
      <Stat label="Provisioned size" value={sizeBytes === null ? '–' : sizeText(sizeBytes)}>
        {limit === undefined ? origin : `Limited by a quota of ${limit}`}
      </Stat>
      <Stat
        label={started ? 'Bricks online' : 'Bricks'}
        value={started ? `${online.length} of ${bricks.length}` : `${bricks.length} stopped`}
      >
        {count(sets.length, 'set')} on {count(servers.size, 'server')}
      </Stat>
      <Stat label="Pending heals" value={heals ? formatNumber(pendingHeals) : '–'}>
        {heals ? `${formatNumber(splitBrains)} in split-brain` : 'The volume has no redundancy'}
      </Stat>
    </Stats>
  )
}
