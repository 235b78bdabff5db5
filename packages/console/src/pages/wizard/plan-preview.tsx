/** A planned volume: its usable space, what may fail, and where its bricks go. */

import { type PlannedBrick, sizeText, type VolumePlan } from '@ashlar/contract'
import { SimpleGrid, Stack, Text } from '@mantine/core'
import { BrickMap, BrickPath } from '../../ui/brick-map.tsx'
import { Notice, Warnings } from '../../ui/notice.tsx'
import { Panel } from '../../ui/panel.tsx'
import type { Preview } from './use-plan.ts'

export function PlanPreview({
  title,
  preview: { plan, error },
}: {
  title: string
  preview: Preview
}) {
  return (
    <Panel title={title}>
      {plan && <Plan plan={plan} />}
      {error && <Notice tone="critical">{error.message}</Notice>}
      {!plan && !error && (
        <Text c="dimmed">
          Enter a name and a size or bricks to see the usable space and what may fail.
        </Text>
      )}
    </Panel>
  )
}

function Plan({ plan }: { plan: VolumePlan }) {
  const { usableBytes, tolerates, bricks } = plan
  const sets = [...new Set(bricks.map(brick => brick.set))].map(index => ({
    heading: <Text fw={580}>Set {index + 1}</Text>,
    bricks: bricks.filter(brick => brick.set === index),
  }))
  return (
    <Stack style={{ '--brick-width': '140px' }}>
      <SimpleGrid cols={3}>
        <Figure label="Usable space" value={usableBytes === null ? '–' : sizeText(usableBytes)} />
        <Figure label="Bricks that may fail" value={`${tolerates.bricks} of ${bricks.length}`} />
        <Figure
          label="Servers that may fail"
          value={`${tolerates.servers} of ${new Set(bricks.map(brick => brick.serverId)).size}`}
        />
      </SimpleGrid>
      <Notice tone={tolerates.servers > 0 ? 'ok' : 'info'}>{plan.summary}</Notice>
      <Warnings of={plan.warnings} />
      <BrickMap sets={sets} tile={brick => <Tile brick={brick} />} />
    </Stack>
  )
}

function Figure({ label, value }: { label: string; value: string }) {
  return (
    <div>
      <Text size="xs" fw={560} c="dimmed">
        {label}
      </Text>
      <Text fz={24} fw={640} lts="-0.02em">
        {value}
      </Text>
    </div>
  )
}

function Tile({ brick: { path, arbiter, freeBytes } }: { brick: PlannedBrick }) {
  return (
    <div className="brick" data-tone={arbiter ? 'neutral' : 'info'}>
      <BrickPath path={path} />
      <Text size="xs" c="dimmed">
        {arbiter && 'Arbiter, '}
        {freeBytes === null ? 'free space unknown' : `${sizeText(freeBytes)} free`}
      </Text>
    </div>
  )
}
