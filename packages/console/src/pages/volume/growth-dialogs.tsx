/** Enlarging a volume, and spreading its files over the new bricks. */

import { type GrowthPlan, type InventoryVolume, movementText, sizeText } from '@ashlar/contract'
import { Checkbox, List, Stack, Text, Textarea } from '@mantine/core'
import { useState } from 'react'
import { call } from '../../api/client.ts'
import { usePreview } from '../../api/use-preview.ts'
import { count } from '../../format.ts'
import { parsePlaces, placeName } from '../../places.ts'
import { ChangeDialog } from '../../ui/change-dialog.tsx'
import {
  ForceCheckbox,
  type Size,
  sizeBytes,
  SizeInput,
  useCheck,
  useText,
} from '../../ui/fields.tsx'
import { Notice } from '../../ui/notice.tsx'

export function GrowDialog({ volume: { name, status, capacity } }: { volume: InventoryVolume }) {
  const [size, setSize] = useState<Size>({ amount: '10', unit: 'GiB' })
  const rebalance = useCheck(status === 'started')
  const preview = usePreview(`grow ${name}`, size, typed =>
    call('planGrowth', { name, body: { bySizeBytes: sizeBytes(typed) } }),
  )
  const { bricks: added = [], capacityBytes } = preview.data ?? {}
  const addsNoSpace = added.length > 0 && capacityBytes === capacity?.totalBytes
  const grow = () => {
    const { sizeBytes: total, bricks, limitBytes } = preview.shown()
    const plan = { sizeBytes: total, bricks, limitBytes }
    const body = { bySizeBytes: sizeBytes(size), rebalance: rebalance.checked, plan }
    return call('growVolume', { name, body })
  }
  return (
    <ChangeDialog
      title={`Grow ${name}`}
      submit="Grow"
      preview={preview}
      run={grow}
      done={`${name} has grown.`}
    >
      <Text>If the present bricks lack the room, the pool adds bricks on registered storage.</Text>
      <SizeInput label="Usable space to add" value={size} onChange={setSize} />
      <Checkbox
        label="Rebalance if bricks are added"
        disabled={status !== 'started'}
        {...rebalance}
      />
      <Stack gap="xs" c="dimmed" role="status">
        {preview.data === undefined ? (
          preview.isPending && <Text>Estimating…</Text>
        ) : (
          <Growth plan={preview.data} rebalances={rebalance.checked} />
        )}
      </Stack>
      {addsNoSpace && (
        <Notice tone="warning">
          The new bricks share the disks of the present ones, so they add no space.
        </Notice>
      )}
    </ChangeDialog>
  )
}

function Growth({ plan, rebalances }: { plan: GrowthPlan; rebalances: boolean }) {
  const { bricks, limitBytes, capacityBytes, expectedMove } = plan
  const result = (
    <Text>
      {limitBytes !== undefined && `The quota rises to ${sizeText(limitBytes)}. `}
      {capacityBytes !== null && `The usable space is then ${sizeText(capacityBytes)}.`}
    </Text>
  )
  if (bricks.length === 0) {
    return (
      <>
        <Text>The present bricks have room, so no data moves.</Text>
        {result}
      </>
    )
  }
  return (
    <>
      <Text>The pool adds {count(bricks.length, 'brick')}:</Text>
      <List size="xs">
        {bricks.map(placeName).map(brick => (
          <List.Item key={brick}>{brick}</List.Item>
        ))}
      </List>
      {result}
      <Text>
        {!rebalances && 'No data moves until you rebalance. '}
        {movementText(expectedMove)}
      </Text>
    </>
  )
}

/** `bricks`: the lines of the bricks to add first. The estimate blocks no change. */
function MovementEstimate({ name, bricks = '' }: { name: string; bricks?: string }) {
  const { data, error } = usePreview(`rebalance ${name}`, bricks, typed =>
    call('planRebalance', { name, body: { bricks: parsePlaces(typed) } }),
  )
  return (
    <Text c="dimmed" role="status">
      {data === undefined ? (error?.message ?? 'Estimating…') : movementText(data.expectedMove)}
    </Text>
  )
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
        data-field="bricks"
        description={`One HOST:/PATH on each line, in groups of ${count(group, 'brick')}.`}
        rows={6}
        required
        data-autofocus
        spellCheck={false}
        {...bricks}
      />
      <ForceCheckbox {...force} />
      {bricks.value.trim() !== '' && <MovementEstimate name={volume.name} bricks={bricks.value} />}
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
      {!fixLayout.checked && <MovementEstimate name={name} />}
    </ChangeDialog>
  )
}
