/** A planned volume: its usable space, what may fail, and where its bricks go. */

import { type PlannedBrick, sizeText, type VolumePlan } from '@ashlar/contract'
import { SimpleGrid, Stack, Text } from '@mantine/core'
import { BrickMap, BrickPath } from '../../ui/brick-map.tsx'
import { sizeBytes } from '../../ui/fields.tsx'
import { Failure } from '../../ui/form.tsx'
import { Notice, Warnings } from '../../ui/notice.tsx'
import { Panel } from '../../ui/panel.tsx'
import { VOLUME_TYPES } from '../../volume-types.ts'
import type { Draft } from './draft.ts'
import type { Preview } from './use-plan.ts'

export function PlanPreview({
  title,
  draft,
  preview: { plan, error, current },
}: {
  title: string
  draft: Draft
  preview: Preview
}) {
  return (
    <Panel title={title} description={plan && current ? describe(draft, plan) : undefined}>
      {plan && <Plan plan={plan} />}
      {error && <Failure error={error} />}
      {!plan && !error && (
        <Text c="dimmed">
          Enter a name and a size or bricks to see the usable space and what may fail.
        </Text>
      )}
    </Panel>
  )
}

/** The type, and what the size means. */
function describe({ placement, size, limit }: Draft, { type, shape }: VolumePlan): string {
  const counts = Object.entries(shape).map(([key, value]) => `${key} ${value}`)
  const kind = [`${VOLUME_TYPES[type].label} volume`, ...counts].join(', ')
  if (placement === 'bricks') return `${kind}. It can fill the file systems of its bricks.`
  const meaning = limit ? 'enforced as a quota' : 'which guides placement and is not a quota'
  return `${kind}. Size ${sizeText(sizeBytes(size))}, ${meaning}.`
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
