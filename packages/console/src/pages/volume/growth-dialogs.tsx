/** Enlarging a volume, and spreading its files over the new bricks. */

import { type GrowthPlan, type InventoryVolume, sizeText } from '@ashlar/contract'
import { Checkbox, Text, Textarea } from '@mantine/core'
import { useDebouncedValue } from '@mantine/hooks'
import { useQuery } from '@tanstack/react-query'
import { useState } from 'react'
import { call } from '../../api/client.ts'
import { count } from '../../format.ts'
import { parsePlaces } from '../../places.ts'
import { ChangeDialog } from '../../ui/change-dialog.tsx'
import {
  ForceCheckbox,
  type Size,
  sizeBytes,
  SizeInput,
  useCheck,
  useText,
} from '../../ui/fields.tsx'

const TYPING_PAUSE_MS = 250

export function GrowDialog({ name }: { name: string }) {
  const [size, setSize] = useState<Size>({ amount: '10', unit: 'GiB' })
  const rebalance = useCheck(true)
  return (
    <ChangeDialog
      title={`Grow ${name}`}
      submit="Grow"
      run={() =>
        call('growVolume', {
          name,
          body: {
            bySizeBytes: sizeBytes(size),
            rebalance: rebalance.checked,
          },
        })
      }
      done={`${name} has grown.`}
    >
      <Text>If the present bricks lack the room, the pool adds bricks on registered storage.</Text>
      <SizeInput label="Usable space to add" value={size} onChange={setSize} />
      <Checkbox label="Rebalance if bricks are added" {...rebalance} />
      <GrowthPreview name={name} size={size} />
    </ChangeDialog>
  )
}

function GrowthPreview({ name, size }: { name: string; size: Size }) {
  const [settled] = useDebouncedValue(size, TYPING_PAUSE_MS)
  const { data, error } = useQuery({
    queryKey: ['api', 'growth', name, settled],
    queryFn: async () => call('planGrowth', { name, body: { bySizeBytes: sizeBytes(settled) } }),
  })
  return (
    <Text c="dimmed" role="status">
      {error?.message ?? (data === undefined ? 'Estimating…' : growthText(data))}
    </Text>
  )
}

function growthText({ bricks, expectedMove }: GrowthPlan): string {
  if (bricks.length === 0) return 'The present bricks have room, so no data moves.'
  const adds = `The pool adds ${count(bricks.length, 'brick')}.`
  if (expectedMove === null) return `${adds} The data to move cannot be estimated.`
  const { share, bytes } = expectedMove
  return `${adds} A rebalance is expected to move ${sizeText(bytes)} (${(100 * share).toFixed(1)}% of the data).`
}

export function AddBricksDialog({ volume }: { volume: InventoryVolume }) {
  const bricks = useText()
  const force = useCheck()
  const group = volume.sets.flatMap(set => set.bricks).length / volume.distributeCount
  return (
    <ChangeDialog
      title={`Add bricks to ${volume.name}`}
      submit="Add bricks"
      run={() =>
        call('addBricks', {
          name: volume.name,
          body: {
            bricks: parsePlaces(bricks.value),
            force: force.checked,
          },
        })
      }
      done="The bricks are added. Rebalance to move files onto them."
    >
      <Textarea
        label="Bricks"
        description={`One HOST:/PATH on each line, in groups of ${count(group, 'brick')}.`}
        rows={6}
        required
        data-autofocus
        spellCheck={false}
        {...bricks}
      />
      <ForceCheckbox {...force} />
    </ChangeDialog>
  )
}

export function RebalanceDialog({ name }: { name: string }) {
  const fixLayout = useCheck()
  return (
    <ChangeDialog
      title={`Rebalance ${name}`}
      submit="Start rebalance"
      run={() => call('startRebalance', { name, body: { fixLayout: fixLayout.checked } })}
      done="The rebalance has started."
    >
      <Text>Spreads the files over all bricks while the volume is in use.</Text>
      <Checkbox
        label="Only fix the layout"
        description="New files use all bricks; no file is moved."
        {...fixLayout}
      />
    </ChangeDialog>
  )
}
