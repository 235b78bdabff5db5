/** A volume's schedule of snapshots. */

import type { SnapshotPeriod, SnapshotRetention, SnapshotSchedule } from '@ashlar/contract'
import { readCount } from '@ashlar/contract/values'
import { Group, Stack, Text, TextInput } from '@mantine/core'
import { useState } from 'react'
import { call } from '../../api/client.ts'
import { useSchedules } from '../../api/queries.ts'
import { usePreview } from '../../api/use-preview.ts'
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
  const ends = kept.length === 0 && schedule !== undefined
  const plan = usePreview(`schedule ${name}`, kept, async typed => {
    if (typed.length === 0) return { keep: {}, deletes: [] }
    const keep = Object.fromEntries(
      typed.map(([period, text]) => [period, readCount(String(text))]),
    )
    const { deletes = [] } = await call('planSnapshotSchedule', { name, body: { keep } })
    return { keep, deletes }
  })
  const deletes = plan.data?.deletes ?? []
  const save = async () => {
    await plan.requireUnchanged(latest => latest.deletes)
    return call('setSnapshotSchedule', { name, body: { keep: plan.shown().keep } })
  }
  return (
    <ChangeDialog
      preview={plan}
      harm={deletes.length > 0 ? [`Saving deletes these snapshots: ${deletes.join(', ')}`] : []}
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
            data-field={period}
            inputMode="numeric"
            value={counts[period] ?? ''}
            onChange={event => setCounts({ ...counts, [period]: event.target.value })}
          />
        ))}
      </Group>
    </ChangeDialog>
  )
}
