/** Health problems by cause, each with the command that fixes it and, where possible, a button for it. */

import type { HealthProblem, ProblemCause, ProblemGroup } from '@ashlar/contract'
import { groupByCause, unavailableText } from '@ashlar/contract/causes'
import { Button, Group, Stack, Text } from '@mantine/core'
import { useDisclosure } from '@mantine/hooks'
import { Link, useLocation } from 'wouter'
import { send } from '../api/client.ts'
import { useIsAdmin } from '../api/session.ts'
import { count } from '../format.ts'
import { ChangeButton } from './change-button.tsx'
import { Command } from './command.tsx'
import { DialogButton } from './dialogs.tsx'
import { LogDialog } from './log-dialog.tsx'
import { ToneIcon } from './notice.tsx'
import { Panel } from './panel.tsx'
import { serverPath } from './server-link.tsx'
import { volumePath } from './volume-link.tsx'

const COLLAPSED_MAX = 4
const EXPANDED_MAX = 50

interface ProblemsPanelProps {
  readonly problems: readonly HealthProblem[]
  /** The number of causes, if `problems` is only the first part. */
  readonly total?: number
  /** `problems` lacks some consequences. */
  readonly partial?: boolean
}

export function ProblemsPanel({ problems, total: given, partial = false }: ProblemsPanelProps) {
  const [expanded, { toggle }] = useDisclosure()
  const groups = groupByCause(problems)
  const total = given ?? groups.length
  if (total === 0) return null
  const shown = groups.slice(0, expanded ? EXPANDED_MAX : COLLAPSED_MAX)
  const part = shown.length < total ? `The first ${shown.length} of ` : ''
  return (
    <Panel
      flush
      title="Needs attention"
      description={part + count(total, 'problem')}
      actions={
        groups.length > COLLAPSED_MAX && (
          <Button size="xs" variant="default" aria-expanded={expanded} onClick={toggle}>
            {expanded ? 'Show fewer' : 'Show more'}
          </Button>
        )
      }
    >
      {shown.map(group => (
        <Problem key={identity(group.cause)} group={group} partial={partial} />
      ))}
    </Panel>
  )
}

/** The reason may contain a changing count, so it identifies only problems without an action. */
function identity(cause: ProblemCause): string {
  const { code, volume, serverId, brickId, subject, reason, action } = cause
  return [code, volume, brickId ?? serverId, subject, action === undefined && reason].join(' ')
}

function Problem({ group, partial }: { group: ProblemGroup; partial: boolean }) {
  const { cause, severity, consequences, unavailable } = group
  const { code, reason, remedy, alternatives = [], action, volume, brickId } = cause
  const files = unavailableText(unavailable)
  const hasLog = code === 'BRICK_DOWN' || code === 'PROCESS_HUNG'
  return (
    <Group className="panel-row" align="flex-start" gap="sm">
      <ToneIcon tone={severity} />
      <Stack gap={8} flex="1 1 240px" miw={0}>
        <Text fw={520}>{reason}</Text>
        {files !== undefined && (
          <Text fw={560} data-tone="critical" c="var(--tone-text)">
            {files}
          </Text>
        )}
        <Command text={remedy} />
        {alternatives.map(each => (
          <Stack key={each.remedy} gap={4}>
            <Text size="xs" c="dimmed">
              {each.condition}:
            </Text>
            <Command text={each.remedy} />
          </Stack>
        ))}
        {consequences.length > 0 && <Consequences problems={consequences} partial={partial} />}
      </Stack>
      <Group gap="xs" justify="flex-end" ml="auto">
        <DetailsLink cause={cause} />
        {hasLog && volume !== undefined && brickId !== undefined && (
          <DialogButton
            size="xs"
            variant="default"
            dialog={<LogDialog volume={volume} brickId={brickId} />}
          >
            Show log
          </DialogButton>
        )}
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

function Consequences(props: { problems: readonly HealthProblem[]; partial: boolean }) {
  const { problems, partial } = props
  const frozen = problems.some(({ code }) => code === 'POOL_QUORUM_LOST')
  return (
    <>
      {frozen && <Text>The pool has no quorum, so nothing can be changed on this server.</Text>}
      <Text component="details" size="xs">
        <summary>
          {partial && 'At least '}
          {count(problems.length, 'consequence')}
        </summary>
        <ul>
          {problems.map(({ reason }, index) => (
            <li key={index}>{reason}</li>
          ))}
        </ul>
      </Text>
    </>
  )
}

function DetailsLink({ cause }: { cause: ProblemCause }) {
  const [location] = useLocation()
  const [path, label] = detailsOf(cause) ?? []
  const isAdmin = useIsAdmin()
  if (path === undefined || path === location || (path === '/access' && !isAdmin)) return null
  return (
    <Button component={Link} href={path} size="xs" variant="default">
      {label}
    </Button>
  )
}

function detailsOf({ code, volume, serverId, remedy }: ProblemCause): [string, string] | undefined {
  if (code === 'ALERTS_FAILING') return ['/access', 'Show destinations']
  if (code === 'SERVERS_DOWN') return ['/servers', 'Show servers']
  if (volume === undefined || code === 'SERVER_MAINTENANCE')
    return serverId === undefined ? undefined : [serverPath(serverId), 'Show server']
  if (code === 'SPLIT_BRAIN' || code === 'HEAL_PENDING')
    return [volumePath(volume, 'healing'), 'Show files']
  if (remedy.startsWith('gluster snapshot '))
    return [volumePath(volume, 'snapshots'), 'Show snapshots']
  return [volumePath(volume), 'Show volume']
}
