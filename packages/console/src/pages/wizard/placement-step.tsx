/** The volume's name and counts, and either its size or its bricks. */

import {
  Checkbox,
  Group,
  NativeSelect,
  SegmentedControl,
  Stack,
  Text,
  Textarea,
  TextInput,
} from '@mantine/core'
import { useStorage } from '../../api/queries.ts'
import { ForceCheckbox, SizeInput } from '../../ui/fields.tsx'
import { Panel } from '../../ui/panel.tsx'
import { VOLUME_TYPES } from '../../volume-types.ts'
import { RegisterStorageButton } from '../servers/storage-panel.tsx'
import { type Draft, offersArbiter, type StepProps } from './draft.ts'

const PLACEMENTS: { value: Draft['placement']; label: string }[] = [
  { value: 'size', label: 'By size' },
  { value: 'bricks', label: 'Choose bricks' },
]

export function PlacementStep({ draft, update }: StepProps) {
  return (
    <Panel title={`${VOLUME_TYPES[draft.type].label} volume`}>
      <Stack>
        <TextInput
          label="Name"
          data-field="name"
          description="Letters, digits, - and _"
          required
          autoFocus
          autoComplete="off"
          value={draft.name}
          onChange={event => update({ name: event.target.value })}
        />
        <Counts draft={draft} update={update} />
        <SegmentedControl
          aria-label="Placement"
          data={PLACEMENTS}
          value={draft.placement}
          onChange={placement => update({ placement })}
        />
        {draft.placement === 'size' ? (
          <BySize draft={draft} update={update} />
        ) : (
          <ByBricks draft={draft} update={update} />
        )}
      </Stack>
    </Panel>
  )
}

function Counts({ draft, update }: StepProps) {
  const { redundancy, striped } = VOLUME_TYPES[draft.type]
  if (redundancy === 'none' && !striped) return null
  const select = (
    key: 'stripe' | 'replica' | 'disperse' | 'redundancy',
    min: number,
    max: number,
  ) => ({
    data: Array.from({ length: max - min + 1 }, (_, n) => String(min + n)),
    value: draft[key],
    onChange: (event: { target: { value: string } }) =>
      update({ [key]: Number(event.target.value) }),
  })
  return (
    <>
      <Group grow>
        {striped && <NativeSelect label="Stripe width" {...select('stripe', 2, 31)} />}
        {redundancy === 'replica' && (
          <NativeSelect label="Replicas" {...select('replica', 2, 16)} />
        )}
        {redundancy === 'disperse' && (
          <>
            <NativeSelect label="Bricks in a set" {...select('disperse', 3, 31)} />
            <NativeSelect label="Redundancy" {...select('redundancy', 1, 15)} />
          </>
        )}
      </Group>
      {offersArbiter(draft) && (
        <Checkbox
          label="Arbiter"
          description="The third brick of each set holds only metadata."
          checked={draft.arbiter}
          onChange={event => update({ arbiter: event.target.checked })}
        />
      )}
    </>
  )
}

function BySize({ draft, update }: StepProps) {
  const { data: storage } = useStorage()
  return (
    <>
      <SizeInput label="Usable size" value={draft.size} onChange={size => update({ size })} />
      <Checkbox
        label="Enforce as a quota"
        description="Otherwise the volume can fill the file systems of its bricks."
        checked={draft.limit}
        onChange={event => update({ limit: event.target.checked })}
      />
      {storage?.length === 0 && (
        <Group justify="space-between">
          <Text c="dimmed">No storage is registered yet.</Text>
          <RegisterStorageButton />
        </Group>
      )}
    </>
  )
}

function ByBricks({ draft, update }: StepProps) {
  return (
    <>
      <Textarea
        label="Bricks"
        data-field="bricks"
        description="One HOST:/PATH on each line. Consecutive bricks form a set."
        rows={6}
        required
        spellCheck={false}
        value={draft.bricks}
        onChange={event => update({ bricks: event.target.value })}
      />
      <ForceCheckbox
        checked={draft.force}
        onChange={event => update({ force: event.target.checked })}
      />
    </>
  )
}
