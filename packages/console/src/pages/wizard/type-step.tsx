/** The choice among the nine volume types. */

import type { VolumeType } from '@ashlar/contract'
import { Group, Radio, SimpleGrid, Text } from '@mantine/core'
import { Status } from '../../ui/status.tsx'
import { type TypeFacts, VOLUME_TYPES } from '../../volume-types.ts'
import type { StepProps } from './draft.ts'
import './type-step.css'

export function TypeStep({ draft, update }: StepProps) {
  const types = Object.entries(VOLUME_TYPES) as [VolumeType, TypeFacts][]
  return (
    <SimpleGrid cols={{ base: 1, sm: 2, lg: 3 }} role="radiogroup" aria-label="Volume type">
      {types.map(([type, facts]) => (
        <label key={type} className="panel type-card">
          <Group justify="space-between" align="flex-start">
            <Diagram {...facts} />
            <Radio
              name="type"
              aria-label={facts.label}
              checked={draft.type === type}
              onChange={() => update({ type })}
            />
          </Group>
          <div>
            <Text fw={600}>{facts.label}</Text>
            <Text size="xs" c="dimmed">
              {facts.description}
            </Text>
          </div>
          <Group gap={6}>
            {facts.redundancy === 'none' ? (
              <Status tone="warning">No redundancy</Status>
            ) : (
              <Status tone="ok">Redundant</Status>
            )}
            {facts.striped && <Status tone="neutral">Ashlar clients only</Status>}
          </Group>
        </label>
      ))}
    </SimpleGrid>
  )
}

/** Where the files A and B are stored: a box is a brick, A1 a part of A, and P parity. */
function Diagram({ redundancy, striped, distributed }: TypeFacts) {
  const setOf = (data: string): string[] => {
    if (redundancy === 'disperse') return [`${data}1`, `${data}2`, 'P']
    if (redundancy === 'replica') return striped ? [data, data] : [data, data, data]
    return [data]
  }
  const sets = (distributed ? ['A', 'B'] : ['A']).flatMap(file =>
    (striped ? [`${file}1`, `${file}2`] : [file]).map(data => ({ file, bricks: setOf(data) })),
  )
  return (
    <div className="type-diagram" aria-hidden>
      {sets.map(({ file, bricks }, index) => (
        <span key={index} data-tone={file === 'A' ? 'info' : 'ok'}>
          {bricks.map((label, position) => (
            <i key={position}>{label}</i>
          ))}
        </span>
      ))}
    </div>
  )
}
