/** Health problems, each with the command that fixes it and, where possible, a button for it. */

import type { HealthProblem } from '@ashlar/contract'
import { Button, Group, Stack, Text } from '@mantine/core'
import { useDisclosure } from '@mantine/hooks'
import { Link, useLocation } from 'wouter'
import { send } from '../api/client.ts'
import { count } from '../format.ts'
import { ChangeButton } from './change-button.tsx'
import { Command } from './command.tsx'
import { ToneIcon } from './notice.tsx'
import { Panel } from './panel.tsx'
import { volumePath } from './volume-link.tsx'

const COLLAPSED_MAX = 4
const EXPANDED_MAX = 50

interface ProblemsPanelProps {
  /** The worst first. */
  readonly problems: readonly HealthProblem[]
  /** If `problems` is only the first part. */
  readonly total?: number
}

export function ProblemsPanel({ problems, total = problems.length }: ProblemsPanelProps) {
  const [expanded, { toggle }] = useDisclosure()
  if (total === 0) return null
  const shown = problems.slice(0, expanded ? EXPANDED_MAX : COLLAPSED_MAX)
  const part = shown.length < total ? `The first ${shown.length} of ` : ''
  return (
    <Panel
      flush
      title="Needs attention"
      description={part + count(total, 'problem')}
      actions={
        problems.length > COLLAPSED_MAX && (
          <Button size="xs" variant="default" aria-expanded={expanded} onClick={toggle}>
            {expanded ? 'Show fewer' : 'Show more'}
          </Button>
        )
      }
    >
      {shown.map(problem => (
        <Problem key={identity(problem)} problem={problem} />
      ))}
    </Panel>
  )
}

/** The reason may contain a changing count, so it identifies only problems without an object. */
function identity({ code, volume, serverId, brickId, reason }: HealthProblem): string {
  const object = code === 'SET_UNAVAILABLE' ? undefined : (brickId ?? volume ?? serverId)
  return [code, volume, object ?? reason].join(' ')
}

function Problem({ problem }: { problem: HealthProblem }) {
  const { severity, reason, remedy, action } = problem
  return (
    <Group className="panel-row" align="flex-start" gap="sm">
      <ToneIcon tone={severity} />
      <Stack gap={8} flex="1 1 280px" miw={0}>
        <Text fw={520}>{reason}</Text>
        <Command text={remedy} />
      </Stack>
      <Group gap="xs" justify="flex-end" miw={240} style={{ alignSelf: 'flex-end' }} mb={2}>
        <DetailsLink problem={problem} />
        {action !== undefined && (
          <ChangeButton
            size="xs"
            run={() => send(action.method, action.path, action.body)}
            done={`${action.label}: done.`}
          >
            {action.label}
          </ChangeButton>
        )}
      </Group>
    </Group>
  )
}

function DetailsLink({ problem: { code, volume } }: { problem: HealthProblem }) {
  const [location] = useLocation()
  if (volume === undefined) return null
  const aboutFiles = code === 'SPLIT_BRAIN' || code === 'HEAL_PENDING'
  const path = volumePath(volume, aboutFiles ? 'healing' : undefined)
  if (path === location) return null
  return (
    <Button component={Link} href={path} size="xs" variant="default">
      {aboutFiles ? 'Show files' : 'Show volume'}
    </Button>
  )
}
