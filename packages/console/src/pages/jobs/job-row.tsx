/** One job: its state, progress and next steps. */

import type { JobState, PoolJob } from '@ashlar/contract'
import { Group, Progress, Stack, Text } from '@mantine/core'
import { count, formatTime } from '../../format.ts'
import { Status, type Tone } from '../../ui/status.tsx'
import { VolumeLink } from '../../ui/volume-link.tsx'
import { JobActions } from './job-actions.tsx'
import {
  describeCheck,
  describeCopy,
  describeProgress,
  describeRefill,
  percentDone,
} from './job-progress.ts'

const PROBLEMS_SHOWN_MAX = 100

const KINDS: Readonly<Record<PoolJob['kind'], string>> = {
  rebalance: 'Rebalance',
  'fix-layout': 'Fix layout',
  'remove-brick': 'Drain bricks',
  'replace-brick': 'Move a brick',
  refill: 'Refill a brick',
  failback: 'Failback',
  'pool-restart': 'Restart of the pool',
  check: 'Check',
  provision: 'Provision',
  grow: 'Grow',
  snapshot: 'Take a snapshot',
  restore: 'Restore a snapshot',
  clone: 'Clone a snapshot',
  'snapshot-heal': 'Heal a snapshot',
}

const STATES: Readonly<Record<JobState, { tone: Tone; label: string }>> = {
  running: { tone: 'info', label: 'Running' },
  stopped: { tone: 'neutral', label: 'Stopped' },
  completed: { tone: 'ok', label: 'Completed' },
  failed: { tone: 'critical', label: 'Failed' },
}

const WAITING = { tone: 'warning', label: 'Waiting' } as const

/** The job runs, can be resumed, or waits for its commit. */
export function isOpen({ state, kind, servers, snapshot }: PoolJob): boolean {
  // Provisioning that moves no data has ended before it is listed, also if it has failed.
  if (kind === 'provision' || (kind === 'grow' && servers.length === 0)) return false
  if (snapshot !== undefined || kind === 'check') return state === 'running'
  return state !== 'completed' || kind === 'remove-brick' || kind === 'replace-brick'
}

export function JobRow({ job }: { job: PoolJob }) {
  const { tone, label } = job.waiting ? WAITING : STATES[job.state]
  const newBricks = job.created.brickIds.length
  const restarts = job.kind === 'pool-restart'
  const describe =
    job.kind === 'check'
      ? describeCheck
      : job.kind === 'refill'
        ? describeRefill
        : job.snapshot === undefined
          ? describeProgress
          : describeCopy
  const details = [
    job.snapshot,
    job.bricks.join(', '),
    newBricks > 0 && `${count(newBricks, 'brick')} created`,
    restarts ? `Processes restarted: ${job.files}` : job.servers.length > 0 && describe(job),
    ...(restarts ? new Set(job.problems.map(({ reason }) => `Left out: ${reason}`)) : []),
    job.currentFile && `Copying ${job.currentFile}`,
    job.reason,
    ...(job.warnings ?? []),
  ].filter(Boolean)
  return (
    <Stack className="panel-row" gap={6}>
      <Group gap="sm">
        {job.volume !== '' && <VolumeLink name={job.volume} />}
        <Text fw={520}>{KINDS[job.kind]}</Text>
        <Status tone={tone}>{label}</Status>
        {job.started !== undefined && (
          <Text size="xs" c="dimmed">
            Started {formatTime(job.started)}
          </Text>
        )}
        <Group gap="xs" ml="auto">
          {isOpen(job) && job.snapshot === undefined && <JobActions job={job} />}
        </Group>
      </Group>
      {isOpen(job) && !restarts && job.kind !== 'check' && job.warnings === undefined && (
        <Bar job={job} />
      )}
      {details.map((line, index) => (
        <Text key={index} size="xs" c="dimmed">
          {line}
        </Text>
      ))}
      {job.problems.length > 0 && !restarts && <UnmovedFiles job={job} />}
    </Stack>
  )
}

function Bar({ job }: { job: PoolJob }) {
  const done = percentDone(job)
  if (done === undefined && job.snapshot !== undefined) return null
  const running = job.state === 'running' && !job.waiting
  return (
    <Group gap="sm" wrap="nowrap">
      <Progress
        flex={1}
        value={done ?? 0}
        animated={running}
        color={running ? 'indigo.5' : 'gray.6'}
        aria-label="Progress"
      />
      <Text size="xs" fw={560}>
        {done !== undefined ? `${done}%` : running && 'Counting files'}
      </Text>
    </Group>
  )
}

function UnmovedFiles({ job: { problems, snapshot } }: { job: PoolJob }) {
  return (
    <Text component="details" size="xs">
      <summary>Files that were not {snapshot === undefined ? 'moved' : 'copied in full'}</summary>
      <ul>
        {problems.slice(0, PROBLEMS_SHOWN_MAX).map(({ path, outcome, reason }, index) => (
          <li key={index}>
            {path}: {outcome}, {reason}
          </li>
        ))}
      </ul>
      {problems.length > PROBLEMS_SHOWN_MAX && 'The job’s log lists the others.'}
    </Text>
  )
}
