/** A volume's space as its clients see it: that of its disks, within its quota. */

import { type Capacity, type InventoryVolume, sizeText } from '@ashlar/contract'
import { Text } from '@mantine/core'
import { CapacityBar } from '../../ui/capacity-bar.tsx'

/** Null while the capacity, or the usage under a quota, is unknown. */
export function usableSpace({ capacity, quota }: InventoryVolume): Capacity | null {
  if (quota === undefined) return capacity
  const { limitBytes, usedBytes } = quota
  if (usedBytes === null) return null
  const freeBytes = Math.max(0, Math.min(limitBytes - usedBytes, capacity?.freeBytes ?? Infinity))
  return { totalBytes: Math.min(limitBytes, usedBytes + freeBytes), usedBytes, freeBytes }
}

export function UsableSpaceBar({ volume }: { volume: InventoryVolume }) {
  const space = usableSpace(volume)
  if (space !== null || volume.quota === undefined) return <CapacityBar capacity={space} />
  return (
    <Text size="xs" c="dimmed">
      Quota of {sizeText(volume.quota.limitBytes)}; usage unknown
    </Text>
  )
}
