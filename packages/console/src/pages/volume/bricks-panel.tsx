/** The picture of a volume's bricks, with their states and the actions on each. */

import {
  type InventoryBrick,
  type InventorySet,
  type InventoryVolume,
  sizeText,
} from '@ashlar/contract'
import { Group, Text } from '@mantine/core'
import { formatNumber } from '../../format.ts'
import { ActionMenu } from '../../ui/action-menu.tsx'
import { BrickMap, BrickPath } from '../../ui/brick-map.tsx'
import { CapacityBar } from '../../ui/capacity-bar.tsx'
import { LogDialog } from '../../ui/log-dialog.tsx'
import { Panel } from '../../ui/panel.tsx'
import { Status } from '../../ui/status.tsx'
import { hasRedundancy, VOLUME_TYPES } from '../../volume-types.ts'
import { brickState } from '../volumes/states.tsx'
import {
  DrainDialog,
  MoveBrickDialog,
  ReplaceBrickDialog,
  ResetBrickDialog,
} from './brick-dialogs.tsx'

const DESCRIPTIONS = {
  none: 'Each row is a brick without redundancy.',
  replica: 'The bricks of a row are replicas of each other.',
  disperse: 'The bricks of a row hold the fragments of the same files.',
}

export function BricksPanel({ volume }: { volume: InventoryVolume }) {
  const sets = volume.sets.map((set, index) => ({
    heading: <SetHeading volume={volume} set={set} number={index + 1} />,
    bricks: set.bricks,
  }))
  return (
    <Panel title="Bricks" description={DESCRIPTIONS[VOLUME_TYPES[volume.type].redundancy]}>
      <BrickMap sets={sets} tile={brick => <Tile volume={volume} brick={brick} />} />
    </Panel>
  )
}

function SetHeading(props: { volume: InventoryVolume; set: InventorySet; number: number }) {
  const { volume, set, number } = props
  return (
    <>
      <Text fw={580}>Set {number}</Text>
      <Text size="xs" c="dimmed">
        {VOLUME_TYPES[volume.type].striped && `Stripe ${set.subvolume + 1}, `}
        {set.capacity && sizeText(set.capacity.totalBytes)}
      </Text>
      {volume.status === 'started' && !set.available && (
        <Status tone="critical">Unavailable</Status>
      )}
    </>
  )
}

function Tile({ volume, brick }: { volume: InventoryVolume; brick: InventoryBrick }) {
  const { tone, label } = brickState(brick)
  const notes = [
    brick.arbiter && 'Arbiter',
    brick.pendingHeals
      ? `${formatNumber(brick.pendingHeals)} to heal`
      : brick.port !== null && `Port ${brick.port}`,
  ]
  const actions = [
    {
      label: 'Show log',
      dialog: <LogDialog volume={volume.name} brickId={brick.id} />,
      disabled: brick.state === 'unknown',
    },
    { label: 'Move with its data', dialog: <MoveBrickDialog brick={brick} /> },
    {
      label: 'Replace and heal',
      dialog: <ReplaceBrickDialog brick={brick} />,
      disabled: !hasRedundancy(volume),
    },
    {
      label: 'New disk at the same path',
      dialog: <ResetBrickDialog brick={brick} />,
      disabled: !hasRedundancy(volume) || (brick.state !== 'online' && brick.state !== 'offline'),
    },
    {
      label: 'Drain for removal',
      dialog: <DrainDialog volume={volume} brick={brick} />,
      disabled: volume.distributeCount < 2 || volume.status !== 'started',
    },
  ]
  return (
    <div className="brick" data-tone={tone} role="group" aria-label={brick.name}>
      <Group gap="xs" wrap="nowrap" mih={22}>
        <Status tone={tone}>{label}</Status>
        <Text size="xs" c="dimmed" flex={1} truncate>
          {notes.filter(Boolean).join(', ')}
        </Text>
        <ActionMenu label={`Actions for ${brick.name}`} actions={actions} />
      </Group>
      <BrickPath path={brick.path} />
      <CapacityBar capacity={brick.capacity} />
    </div>
  )
}
