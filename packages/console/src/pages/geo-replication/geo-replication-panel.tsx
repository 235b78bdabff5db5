/** A volume's sessions of geo-replication, or its role as a secondary. */

import type { GeoSecondary, GeoSession, GeoStatus } from '@ashlar/contract'
import { Group, Stack, Text, TextInput } from '@mantine/core'
import { call } from '../../api/client.ts'
import { useGeoReplication } from '../../api/queries.ts'
import { count, formatDuration, formatTime } from '../../format.ts'
import { ChangeButton } from '../../ui/change-button.tsx'
import { ChangeDialog } from '../../ui/change-dialog.tsx'
import { type Column, DataTable } from '../../ui/data-table.tsx'
import { DialogButton } from '../../ui/dialogs.tsx'
import { ForceCheckbox, useCheck, useText } from '../../ui/fields.tsx'
import { Loaded } from '../../ui/loaded.tsx'
import { Notice } from '../../ui/notice.tsx'
import { Panel } from '../../ui/panel.tsx'
import { Status, type Tone } from '../../ui/status.tsx'
import { useShowSecret } from '../access/secret-dialog.tsx'
import { CreateDialog, FailbackDialog, SettingsDialog } from './session-dialogs.tsx'

const TONES: Partial<Record<GeoStatus, Tone>> = {
  Active: 'ok',
  Faulty: 'critical',
  Foreign: 'warning',
}

/** The commands that each state allows, with their labels. */
const COMMANDS = {
  paired: [],
  created: [
    ['start', 'Start'],
    ['delete', 'Delete'],
  ],
  started: [
    ['pause', 'Pause'],
    ['stop', 'Stop'],
  ],
  paused: [
    ['resume', 'Resume'],
    ['stop', 'Stop'],
  ],
  stopped: [
    ['start', 'Start'],
    ['delete', 'Delete'],
  ],
  foreign: [],
} as const

const COLUMNS: Column<GeoSession>[] = [
  { title: 'Secondary', cell: ({ secondary }) => <Text fw={520}>{secondary}</Text> },
  {
    title: 'Status',
    cell: ({ state, status }) => (
      <Status tone={TONES[status] ?? 'neutral'}>{state === 'paired' ? 'Paired' : status}</Status>
    ),
  },
  {
    title: 'Lag',
    cell: ({ lagSeconds }) => (lagSeconds === null ? '–' : formatDuration(lagSeconds)),
  },
  {
    title: 'Last synced',
    cell: ({ lastSynced }) => (lastSynced === null ? '–' : formatTime(lastSynced)),
  },
  {
    title: 'Checkpoint',
    cell: ({ checkpoint }) =>
      checkpoint === null
        ? '–'
        : `${formatTime(checkpoint.time)}, ${checkpoint.completed === null ? 'pending' : 'complete'}`,
  },
  { title: 'Actions', cell: session => <Actions session={session} /> },
]

export function GeoReplicationPanel({ name }: { name: string }) {
  return (
    <Loaded query={useGeoReplication(name)}>
      {({ sessions, secondaries: [secondary] }) => (
        <Stack>
          {sessions.map(session => (
            <Trouble key={session.secondary} session={session} />
          ))}
          <Panel
            flush
            title="Sessions"
            description="Each copies this volume to a secondary in another pool."
            actions={
              <DialogButton size="xs" dialog={<AcceptDialog name={name} />}>
                Accept an invitation
              </DialogButton>
            }
          >
            <DataTable
              columns={COLUMNS}
              rows={sessions}
              rowKey={({ secondary }) => secondary}
              empty="The volume is not replicated."
            />
          </Panel>
          <SecondaryPanel name={name} secondary={secondary} />
        </Stack>
      )}
    </Loaded>
  )
}

function Trouble({
  session: { fault, failures, failureCount, secondary },
}: {
  session: GeoSession
}) {
  const listed = failures.map(({ path, reason }) => `\n${path}: ${reason}`).join('')
  return (
    <>
      {fault !== null && <Notice tone="critical">{`${fault.cause}\n${fault.remedy}`}</Notice>}
      {failureCount > 0 && (
        <Notice tone="warning">{`${count(failureCount, 'file')} could not be sent to ${secondary}.${listed}`}</Notice>
      )}
    </>
  )
}

function Actions({ session }: { session: GeoSession }) {
  const { volume: name, secondary, state } = session
  const promoted = useGeoReplication(name).data?.secondaries[0]?.state === 'promoted'
  const body = { key: 'checkpoint', value: 'now' }
  return (
    <Group gap="xs">
      {COMMANDS[state].map(([action, label]) => (
        <ChangeButton
          key={action}
          size="xs"
          variant="default"
          run={() => call('commandGeoSession', { name, secondary, body: { action } })}
        >
          {label}
        </ChangeButton>
      ))}
      {state === 'paired' && (
        <DialogButton size="xs" variant="default" dialog={<CreateDialog session={session} />}>
          Create
        </DialogButton>
      )}
      {state !== 'paired' && state !== 'foreign' && (
        <DialogButton size="xs" variant="default" dialog={<SettingsDialog session={session} />}>
          Settings
        </DialogButton>
      )}
      {promoted && ['paired', 'created', 'stopped'].includes(state) && (
        <DialogButton size="xs" dialog={<FailbackDialog session={session} />}>
          Fail back
        </DialogButton>
      )}
      {state === 'started' && (
        <ChangeButton
          size="xs"
          variant="default"
          run={() => call('configureGeoSession', { name, secondary, body })}
        >
          Set a checkpoint
        </ChangeButton>
      )}
    </Group>
  )
}

function PromoteDialog({ name }: { name: string }) {
  const force = useCheck()
  return (
    <ChangeDialog
      destructive
      title={`Promote ${name}?`}
      submit="Promote"
      confirmName={name}
      run={() => call('promoteGeoSecondary', { name, query: { force: force.checked } })}
      done={`${name} is writable.`}
    >
      <Text>The volume becomes writable, and refuses all further changes of its primary.</Text>
      <ForceCheckbox
        description="Go on although partly written files cannot be rolled back."
        {...force}
      />
    </ChangeDialog>
  )
}

function SecondaryPanel({
  name,
  secondary,
}: {
  name: string
  secondary: GeoSecondary | undefined
}) {
  const showSecret = useShowSecret()
  const roles = {
    invited: 'The volume has invited a primary.',
    receiving: `The volume is the read-only secondary of ${secondary?.primary}.`,
    promoted: secondary?.unfinished
      ? `The volume refuses ${secondary.primary}, but its promotion is unfinished.`
      : `The volume has been promoted, and refuses ${secondary?.primary}.`,
  }
  const invite = (
    <ChangeDialog
      title={`Invite a primary to ${name}?`}
      submit="Invite"
      run={() => call('inviteGeoPrimary', { name })}
      onDone={({ token }) => showSecret(`Invitation to ${name}`, token)}
    >
      <Text>
        The holder of the invitation can overwrite this volume. An earlier invitation becomes
        invalid.
      </Text>
    </ChangeDialog>
  )
  const revoke = (
    <ChangeDialog
      destructive
      title={`Revoke the invitation to ${name}?`}
      submit="Revoke"
      run={() => call('revokeGeoInvitation', { name })}
      done="The invitation is revoked."
    >
      <Text>Its primary can send no more changes, until it accepts a new invitation.</Text>
    </ChangeDialog>
  )
  return (
    <Panel
      title="As a secondary"
      actions={
        <Group gap="xs">
          <DialogButton size="xs" variant="default" dialog={invite}>
            Invite a primary
          </DialogButton>
          {secondary !== undefined && (
            <DialogButton size="xs" variant="default" dialog={revoke}>
              Revoke the invitation
            </DialogButton>
          )}
          {(secondary?.state === 'receiving' || secondary?.unfinished === true) && (
            <DialogButton size="xs" dialog={<PromoteDialog name={name} />}>
              Promote
            </DialogButton>
          )}
        </Group>
      }
    >
      <Text>
        {secondary === undefined ? 'The volume is not a secondary.' : roles[secondary.state]}
      </Text>
    </Panel>
  )
}

function AcceptDialog({ name }: { name: string }) {
  const secondary = useText('')
  const token = useText('')
  return (
    <ChangeDialog
      title="Accept an invitation"
      submit="Accept"
      run={() =>
        call('acceptGeoInvitation', {
          name,
          secondary: secondary.value,
          body: { token: token.value },
        })
      }
      done={`${name} is paired with ${secondary.value}.`}
    >
      <TextInput
        label="Secondary"
        description="HOST::VOLUME"
        required
        spellCheck={false}
        {...secondary}
      />
      <TextInput
        label="Invitation"
        data-field="token"
        required
        spellCheck={false}
        autoComplete="off"
        {...token}
      />
    </ChangeDialog>
  )
}
