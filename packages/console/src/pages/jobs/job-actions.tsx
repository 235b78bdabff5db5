/** The steps that a job allows in its state: pause, resume, commit, abort and call off. */

import type { MoveBrickRequest, PoolJob, RemoveBricksRequest } from '@ashlar/contract'
import { Text } from '@mantine/core'
import { call } from '../../api/client.ts'
import { parsePlace } from '../../places.ts'
import { ChangeButton } from '../../ui/change-button.tsx'
import { ChangeDialog } from '../../ui/change-dialog.tsx'
import { DialogButton } from '../../ui/dialogs.tsx'

type Step = () => Promise<unknown>

interface Steps {
  readonly pause?: Step
  readonly resume: Step
  readonly commit?: Step
  readonly abort?: Step
  readonly callOff?: Step
}

function stepsOf({ kind, volume: name, bricks, replacement }: PoolJob): Steps {
  if (kind === 'pool-restart') {
    return {
      pause: () => call('stopPoolRestart'),
      resume: () => call('startPoolRestart', { body: {} }),
    }
  }
  if (kind === 'check') {
    return {
      pause: () => call('stopCheck', { name }),
      resume: () => call('startCheck', { name, body: {} }),
    }
  }
  if (kind === 'remove-brick') {
    const run = (step: RemoveBricksRequest['step']) => () =>
      call('removeBricks', { name, body: { step, bricks: bricks.map(parsePlace) } })
    // `stop` deletes the job, so a drain cannot be paused.
    return { callOff: run('stop'), resume: run('start'), commit: run('commit') }
  }
  if (replacement !== undefined) {
    const move = { brick: parsePlace(bricks[0] ?? ''), replacement: parsePlace(replacement) }
    const run = (step: MoveBrickRequest['step']) => () =>
      call('moveBrick', { name, body: { step, ...move } })
    return { pause: run('pause'), resume: run('start'), commit: run('commit'), abort: run('abort') }
  }
  return {
    pause: () => call('stopRebalance', { name }),
    resume: () => call('startRebalance', { name, body: { fixLayout: kind === 'fix-layout' } }),
  }
}

export function JobActions({ job }: { job: PoolJob }) {
  // The commands of its session stop and resume it.
  if (job.kind === 'failback') return null
  // Self-heal does it, and has no steps to choose.
  if (job.kind === 'refill') return null
  const { pause, resume, commit, abort, callOff } = stepsOf(job)
  const { state, bricks } = job
  const hasLeftFiles =
    callOff !== undefined && state === 'completed' && job.failures + job.skipped > 0
  return (
    <>
      {state === 'running' && pause !== undefined && (
        <ChangeButton size="xs" variant="default" run={pause} done="The job is stopped.">
          Stop
        </ChangeButton>
      )}
      {(state === 'stopped' || state === 'failed' || hasLeftFiles) && (
        <ChangeButton size="xs" variant="default" run={resume} done="The job is running.">
          {hasLeftFiles ? 'Retry' : 'Resume'}
        </ChangeButton>
      )}
      {abort !== undefined && (
        <DialogButton size="xs" variant="default" dialog={<AbortDialog run={abort} />}>
          Abort
        </DialogButton>
      )}
      {callOff !== undefined && (
        <DialogButton
          size="xs"
          variant="default"
          dialog={<CallOffDialog run={callOff} bricks={bricks} />}
        >
          Call off
        </DialogButton>
      )}
      {state === 'completed' && commit !== undefined && (
        <DialogButton size="xs" dialog={<CommitDialog run={commit} bricks={bricks} />}>
          Commit
        </DialogButton>
      )}
    </>
  )
}

function AbortDialog({ run }: { run: Step }) {
  return (
    <ChangeDialog
      destructive
      title="Abort the move?"
      submit="Abort"
      run={run}
      done="The move is aborted."
    >
      <Text>The copy on the new brick is deleted. The old brick stays in use.</Text>
    </ChangeDialog>
  )
}

function CallOffDialog({ run, bricks }: { run: Step; bricks: readonly string[] }) {
  return (
    <ChangeDialog
      title="Call off the drain?"
      submit="Keep the bricks"
      run={run}
      done="The drain is called off."
    >
      <Text>These bricks stay in the volume: {bricks.join(', ')}</Text>
      <Text>Files that have moved stay where they are. Rebalance to use the bricks again.</Text>
    </ChangeDialog>
  )
}

function CommitDialog({ run, bricks }: { run: Step; bricks: readonly string[] }) {
  return (
    <ChangeDialog
      destructive
      title="Commit the job?"
      submit="Commit"
      run={run}
      done="The job is committed."
    >
      <Text>These bricks leave the volume: {bricks.join(', ')}</Text>
    </ChangeDialog>
  )
}
