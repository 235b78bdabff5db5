/** Used and total space. */

import { type Capacity, sizeText } from '@ashlar/contract'
import { Group, Progress, Text } from '@mantine/core'
import { percent } from '../format.ts'

/** The thresholds of the alert rules, in percent. */
const FILLING = 80
const FULL = 90

export function CapacityBar({ capacity }: { capacity: Capacity | null }) {
  if (capacity === null || capacity.totalBytes === 0) {
    return (
      <Text size="xs" c="dimmed">
        Capacity unknown
      </Text>
    )
  }
  const used = percent(capacity.usedBytes, capacity.totalBytes)
  return (
    <div>
      <Group justify="space-between" gap="xs" wrap="nowrap" mb={4} fz="xs" c="dimmed">
        <span>
          {sizeText(capacity.usedBytes)} of {sizeText(capacity.totalBytes)}
        </span>
        <span>{Math.round(used)}%</span>
      </Group>
      <Progress
        size={5}
        value={used}
        color={used >= FULL ? 'red.6' : used >= FILLING ? 'yellow.7' : 'indigo.5'}
        aria-label="Used space"
      />
    </div>
  )
}
