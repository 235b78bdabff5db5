/** A volume's problems, figures, job, bricks and charts. */

import { type InventoryVolume, sizeText } from '@ashlar/contract'
import { Stack, Text } from '@mantine/core'
import { useJobs, useQuota, useVolumeDefinition } from '../../api/queries.ts'
import { ActivityPanel } from '../../charts/activity-panel.tsx'
import { count, formatNumber } from '../../format.ts'
import { CapacityBar } from '../../ui/capacity-bar.tsx'
import { Command } from '../../ui/command.tsx'
import { Panel } from '../../ui/panel.tsx'
import { ProblemsPanel } from '../../ui/problems-panel.tsx'
import { Stat, Stats } from '../../ui/stat.tsx'
import { hasRedundancy } from '../../volume-types.ts'
import { JobRow, isOpen } from '../jobs/job-row.tsx'
import { ProtectionPanel } from '../protection/protection-panel.tsx'
import { AdmittedHostsPanel } from './admitted-hosts-panel.tsx'
import { BricksPanel } from './bricks-panel.tsx'
import { ClientsInUse } from './clients-in-use.tsx'
import { RetentionPanel } from './retention-panel.tsx'

export function Summary({ volume }: { volume: InventoryVolume }) {
  const { name, health, sets } = volume
  const job = useJobs().data?.find(each => each.volumeId === volume.id && isOpen(each))
  const host = sets[0]?.bricks[0]?.host ?? 'SERVER'
  const secure = useVolumeDefinition(name).data?.secure === true
  const options = secure ? '-o credentials=/etc/ashlar/CLIENT.pem ' : ''
  return (
    <Stack gap="lg">
      <ProblemsPanel problems={health.problems} />
      <Figures volume={volume} />
      {job !== undefined && (
        <Panel flush title="Job">
          <JobRow job={job} />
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
      <Panel
        title="Mounting"
        description={`As root, on ${secure ? 'a client that has credentials for this secure volume' : 'an admitted host'}.`}
      >
        <Command text={`mount -t glusterfs ${options}${host}:/${name} /mnt`} />
      </Panel>
    </Stack>
  )
}

function Figures({ volume }: { volume: InventoryVolume }) {
  const { capacity, sizeBytes, sets, pendingHeals, splitBrains } = volume
  const bricks = sets.flatMap(set => set.bricks)
  const online = bricks.filter(brick => brick.state === 'online')
  const servers = new Set(bricks.map(brick => brick.serverId))
  const started = volume.status === 'started'
  const heals = hasRedundancy(volume)
  const root = useQuota(volume.name).data?.directories.find(({ path }) => path === '/')
  const limit = root?.limits.bytes
  const origin = sizeBytes === null ? 'Created from given bricks' : 'Guides placement; not a quota'
  return (
    <Stats>
      <Stat label="Usable space" value={capacity ? `${sizeText(capacity.freeBytes)} free` : '–'}>
        <CapacityBar capacity={capacity} />
        {capacity && (
          <Text inherit mt={6}>
            Use is that of the disks: it includes other volumes and files there.
          </Text>
        )}
      </Stat>
      <Stat label="Provisioned size" value={sizeBytes === null ? '–' : sizeText(sizeBytes)}>
        {root && limit
          ? `${sizeText(root.usedBytes)} used of a ${sizeText(limit.hard)} quota`
          : origin}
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
