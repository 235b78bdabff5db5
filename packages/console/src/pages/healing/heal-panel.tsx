/** The files of a volume that need heal, and why. */

import { type HealInfoView, type InventoryVolume, sizeText } from '@ashlar/contract'
import { Group } from '@mantine/core'
import { CirclePause, HeartPulse } from 'lucide-react'
import { useMemo } from 'react'
import { call } from '../../api/client.ts'
import { useHealInfo } from '../../api/queries.ts'
import { count, formatDuration } from '../../format.ts'
import { placeName } from '../../places.ts'
import { ChangeButton } from '../../ui/change-button.tsx'
import { type Column, DataTable, Stacked } from '../../ui/data-table.tsx'
import { DialogButton } from '../../ui/dialogs.tsx'
import { Empty } from '../../ui/empty.tsx'
import { Loaded } from '../../ui/loaded.tsx'
import { Notice } from '../../ui/notice.tsx'
import { Panel } from '../../ui/panel.tsx'
import { Status } from '../../ui/status.tsx'
import { describeRefill } from '../jobs/job-progress.ts'
import { healObstacle } from './heal-obstacle.ts'
import { type PendingFile, pendingFiles } from './pending-files.ts'
import { ResolveDialog } from './resolve-dialog.tsx'

const STATES = {
  'split-brain': <Status tone="critical">Split-brain</Status>,
  healing: <Status tone="info">Healing</Status>,
  pending: <Status tone="warning">Pending</Status>,
}

export function HealPanel({ volume }: { volume: InventoryVolume }) {
  if (volume.status === 'started') return <StartedHealPanel volume={volume} />
  return (
    <Panel flush>
      <Empty icon={CirclePause} title="The volume is not started" />
    </Panel>
  )
}

function StartedHealPanel({ volume }: { volume: InventoryVolume }) {
  const info = useHealInfo(volume.name)
  const obstacle = healObstacle(volume)
  const heal = (scope: 'index' | 'full') => ({
    variant: 'default',
    size: 'xs',
    run: () => call('startHeal', { name: volume.name, body: { scope } }),
    done: `The ${scope} heal has started.`,
  })
  return (
    <Panel
      flush
      title="Files to heal"
      description="The self-heal daemon repairs them by itself, except for split-brains."
      actions={
        obstacle === undefined && (
          <Group gap="xs">
            <ChangeButton {...heal('index')}>Heal now</ChangeButton>
            <ChangeButton {...heal('full')}>Crawl all files</ChangeButton>
          </Group>
        )
      }
    >
      {obstacle !== undefined && (
        <Notice tone="warning" mx="lg" mb="sm">
          {obstacle} A brick that is down is healed when it returns.
        </Notice>
      )}
      <Refills volume={volume} />
      <Loaded query={info}>{data => <Files volume={volume} info={data} />}</Loaded>
    </Panel>
  )
}

function Refills({ volume }: { volume: InventoryVolume }) {
  return volume.sets
    .flatMap(set => set.bricks)
    .map(
      ({ id, name, refill }) =>
        refill !== undefined && (
          <Notice key={id} tone={refill.stalled ? 'warning' : 'info'} mx="lg" mb="sm">
            {name} is being refilled: {describeRefill({ ...refill, state: 'running' })}
            {refill.filesPerSecond !== null &&
              ` · ${count(refill.filesPerSecond, 'file')} and ${sizeText(refill.bytesPerSecond ?? 0)} a second`}
          </Notice>
        ),
    )
}

function Files({ volume, info }: { volume: InventoryVolume; info: HealInfoView }) {
  const files = useMemo(() => pendingFiles(info), [info])
  const unread = info.bricks.filter(brick => !brick.connected)
  const columns: Column<PendingFile>[] = [
    { title: 'File', cell: file => <Stacked below={file.reason}>{file.name}</Stacked> },
    { title: 'State', width: 160, cell: file => STATES[file.state] },
    {
      title: 'Left',
      width: 120,
      cell: ({ bytesLeft }) => (bytesLeft === undefined ? '–' : sizeText(bytesLeft)),
    },
    { title: 'Age', width: 120, cell: ({ age }) => (age === null ? '–' : formatDuration(age)) },
    {
      cell: file =>
        file.state === 'split-brain' && (
          <DialogButton size="xs" dialog={<ResolveDialog volume={volume} file={file} />}>
            Resolve
          </DialogButton>
        ),
    },
  ]
  const empty =
    unread.length === info.bricks.length ? (
      <Empty icon={CirclePause} title="No brick can list its files to heal" />
    ) : (
      <Empty icon={HeartPulse} title="Nothing to heal">
        {unread.length === 0 ? 'All bricks are in sync.' : 'The reachable bricks list no file.'}
      </Empty>
    )
  return (
    <>
      {unread.map(brick => (
        <Notice key={placeName(brick)} tone="warning" mx="lg" mb="sm">
          The heal index of {placeName(brick)} cannot be read: {brick.status}
        </Notice>
      ))}
      <DataTable columns={columns} rows={files} rowKey={file => file.name} empty={empty} />
    </>
  )
}
