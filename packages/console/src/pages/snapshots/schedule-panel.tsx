/** A volume's schedule of snapshots. */

import type { SnapshotPeriod, SnapshotRetention, SnapshotSchedule } from '@ashlar/contract'
import { readCount } from '@ashlar/contract/values'
import { Group, Stack, Text, TextInput } from '@mantine/core'
import { useQuery } from '@tanstack/react-query'
import { useState } from 'react'
import { call } from '../../api/client.ts'
import { useSchedules } from '../../api/queries.ts'
import { formatTime } from '../../format.ts'
import { ChangeDialog } from '../../ui/change-dialog.tsx'
import { DialogButton } from '../../ui/dialogs.tsx'
import { Loaded } from '../../ui/loaded.tsx'
import { Notice } from '../../ui/notice.tsx'
import { Panel } from '../../ui/panel.tsx'

const PERIODS: readonly (readonly [SnapshotPeriod, string])[] = [
  ['hourly', 'Hourly'],
  ['daily', 'Daily'],
  ['weekly', 'Weekly'],
  ['monthly', 'Monthly'],
]
const SUGGESTED: SnapshotRetention = { hourly: 24, daily: 7 }

export function SchedulePanel({ volume }: { volume: string }) {
  return (
    <Loaded query={useSchedules(volume)}>
      {([schedule]) => (
        <Panel
          title="Schedule"
          actions={
            <DialogButton
              size="xs"
              variant="default"
              dialog={<ScheduleDialog volume={volume} schedule={schedule} />}
            >
              {schedule === undefined ? 'Set a schedule' : 'Change'}
            </DialogButton>
          }
        >
          <Stack gap="xs">
            <Text>
              {schedule === undefined ? 'No snapshots are scheduled.' : summaryOf(schedule)}
            </Text>
            {schedule?.failure && (
              <Notice tone="warning">The last attempt failed: {schedule.failure}</Notice>
            )}
          </Stack>
        </Panel>
      )}
    </Loaded>
  )
}

function summaryOf({ keep, next }: SnapshotSchedule): string {
  const counts = Object.entries(keep).map(([period, count]) => `${count} ${period}`)
  return `Keeps ${counts.join(', ')}. The next is due at ${formatTime(next)}.`
}

function ScheduleDialog({
  volume: name,
  schedule,
}: {
  volume: string
  schedule: SnapshotSchedule | undefined
}) {
  const [counts, setCounts] = useState<Partial<Record<SnapshotPeriod, number | string>>>(
    schedule?.keep ?? SUGGESTED,
  )
  const kept = Object.entries(counts).filter(([, count]) => !/^[\s0]*$/.test(String(count)))
  const keep = () =>
    Object.fromEntries(kept.map(([period, count]) => [period, readCount(String(count))]))
  const ends = kept.length === 0 && schedule !== undefined
  const plan = useQuery({
    queryKey: ['schedule-plan', name, kept],
    queryFn: async () => call('planSnapshotSchedule', { name, body: { keep: keep() } }),
    enabled: kept.length > 0,
    retry: false,
  })
  const deletes = plan.data?.deletes ?? []
  const save = async () => {
    const latest = await plan.refetch({ throwOnError: true })
    if (latest.data?.deletes?.some(each => !deletes.includes(each)))
      throw new Error('Check the snapshots that this deletes, and save again.')
    return call('setSnapshotSchedule', { name, body: { keep: keep() } })
  }
  return (
    <ChangeDialog
      destructive={deletes.length > 0}
      title={`Schedule snapshots of ${name}`}
      submit={ends ? 'End the schedule' : 'Save'}
      run={() => (ends ? call('deleteSnapshotSchedule', { name }) : save())}
      done={ends ? 'The schedule has ended. Its snapshots stay.' : 'The schedule is saved.'}
    >
      <Text>
        How many snapshots to keep of each period. Older scheduled snapshots are deleted. Clear all
        fields to end the schedule.
      </Text>
      <Group grow>
        {PERIODS.map(([period, label]) => (
          <TextInput
            key={period}
            label={label}
            inputMode="numeric"
            value={counts[period] ?? ''}
            onChange={event => setCounts({ ...counts, [period]: event.target.value })}
          />
        ))}
      </Group>
      {deletes.length > 0 && (
        <Notice tone="warning">Saving deletes these snapshots: {deletes.join(', ')}</Notice>
      )}
    </ChangeDialog>
  )
}
