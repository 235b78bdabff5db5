/** Whether the figures on the page are current. */

import { Group, Text } from '@mantine/core'
import { usePool } from '../api/queries.ts'
import { formatDuration, formatTime } from '../format.ts'
import { Notice } from '../ui/notice.tsx'
import { Dot } from '../ui/status.tsx'

/** The age of glusterd's snapshot. */
export function Freshness() {
  const { data, isError } = usePool()
  if (data === undefined) return null
  return (
    <Group gap={8} px={10}>
      <Dot tone={isError ? 'critical' : 'ok'} />
      <Text size="xs" c="dimmed">
        {isError ? 'Disconnected' : `Live, ${formatDuration(Math.ceil(data.ageMs / 1000))} old`}
      </Text>
    </Group>
  )
}

export function OfflineNotice() {
  const { data, error, dataUpdatedAt } = usePool()
  if (error === null || data === undefined) return null
  const time = formatTime(new Date(dataUpdatedAt).toISOString())
  return (
    <Notice tone="critical" mb="lg">
      {error.message} The figures are from {time}. The console keeps trying; the other servers of
      the pool serve it too.
    </Notice>
  )
}
