/** Lists, adds, tests and deletes the destinations of alerts. */

import type { AlertDestination, AlertSettings, MailSecurity } from '@ashlar/contract'
import { CHAT_TITLES, type ChatKind } from '@ashlar/contract/chats'
import { Group, NativeSelect, PasswordInput, Text, Textarea, TextInput } from '@mantine/core'
import { call } from '../../api/client.ts'
import { useAlertDestinations } from '../../api/queries.ts'
import { count, formatTime } from '../../format.ts'
import { ChangeDialog } from '../../ui/change-dialog.tsx'
import { type Column, DataTable, Stacked } from '../../ui/data-table.tsx'
import { DialogButton } from '../../ui/dialogs.tsx'
import { useText } from '../../ui/fields.tsx'
import { Loaded } from '../../ui/loaded.tsx'
import { Panel } from '../../ui/panel.tsx'
import { Status } from '../../ui/status.tsx'
import { TestButton } from './test-button.tsx'

const SEVERITIES = { warning: 'All problems', critical: 'Critical problems' }
const SECURITIES = { starttls: 'STARTTLS', tls: 'TLS', none: 'None' }
const ADDED = 'The destination is added. Test it now.'

const COLUMNS: readonly Column<AlertDestination>[] = [
  {
    title: 'Destination',
    cell: ({ kind, name, target }) => (
      <Stacked
        below={[kind === 'mail' ? 'Mail' : CHAT_TITLES[kind], name && target]
          .filter(Boolean)
          .join(', ')}
      >
        {name ?? target}
      </Stacked>
    ),
  },
  {
    title: 'ID',
    cell: ({ id, created }) => <Stacked below={`Added ${formatTime(created)}`}>{id}</Stacked>,
  },
  { title: 'Gets', cell: ({ severity }) => SEVERITIES[severity] },
  { title: 'Last delivery', cell: destination => <LastAttempt {...destination} /> },
  {
    cell: destination => (
      <Group gap={6} wrap="nowrap">
        <TestButton test={() => call('testAlertDestination', { id: destination.id })} />
        <DialogButton size="xs" variant="default" dialog={<DeleteDialog {...destination} />}>
          Delete
        </DialogButton>
      </Group>
    ),
  },
]

export function AlertsPanel() {
  return (
    <Panel
      flush
      title="Alerts"
      description="Each problem is reported to these destinations when it appears, and when it ends."
      actions={
        <Group gap="xs">
          <DialogButton size="xs" variant="default" dialog={<MailDialog />}>
            Add mail
          </DialogButton>
          <DialogButton size="xs" variant="default" dialog={<ChatDialog />}>
            Add chat
          </DialogButton>
        </Group>
      }
    >
      <Loaded query={useAlertDestinations()}>
        {rows => <DataTable columns={COLUMNS} rows={rows} rowKey={({ id }) => id} />}
      </Loaded>
    </Panel>
  )
}

function LastAttempt({ lastAttempt, pending }: AlertDestination) {
  if (lastAttempt === null) return <Status tone="warning">Not tested</Status>
  const { time, failure } = lastAttempt
  const notes = [failure ?? formatTime(time), pending > 0 && `${count(pending, 'alert')} pending`]
  return (
    <Stacked below={notes.filter(Boolean).join('; ')}>
      <Status tone={failure === null ? 'ok' : 'critical'}>
        {failure === null ? 'Delivered' : 'Failing'}
      </Status>
    </Stacked>
  )
}

function choices(labels: Readonly<Record<string, string>>) {
  return Object.entries(labels).map(([value, label]) => ({ value, label }))
}

function AuthorityInput(field: ReturnType<typeof useText>) {
  return (
    <Textarea
      label="Private authority"
      data-field="authority"
      description="Its PEM certificate, unless the pool's servers trust it already."
      rows={2}
      {...field}
    />
  )
}

function NameInput(field: ReturnType<typeof useText>) {
  return (
    <TextInput
      label="Name"
      data-field="name"
      description="To tell it from the others, such as its channel or its team."
      autoComplete="off"
      {...field}
    />
  )
}

function MailDialog() {
  const name = useText()
  const [to, from, host, port] = [useText(), useText(), useText(), useText()]
  const [user, password, authority] = [useText(), useText(), useText()]
  const [security, severity, helo] = [useText('starttls'), useText('warning'), useText()]
  const encrypted = security.value !== 'none'
  const body: AlertSettings = {
    kind: 'mail',
    name: name.value.trim() || undefined,
    severity: severity.value as AlertSettings['severity'],
    to: to.value.match(/[^\s,;]+/g) ?? [],
    from: from.value.trim() || undefined,
    host: host.value.trim(),
    helo: helo.value.trim() || undefined,
    port: port.value === '' ? undefined : Number(port.value),
    security: security.value as MailSecurity,
    ...(encrypted && {
      user: user.value || undefined,
      password: password.value || undefined,
      authority: authority.value || undefined,
    }),
  }
  return (
    <ChangeDialog
      title="Send alerts by mail"
      submit="Add"
      run={() => call('addAlertDestination', { body })}
      done={ADDED}
    >
      <TextInput
        label="Recipients"
        data-field="to"
        description="Addresses, between commas."
        required
        data-autofocus
        {...to}
      />
      <Group grow align="flex-start">
        <TextInput
          label="Sender"
          data-field="from"
          placeholder={encrypted && user.value.includes('@') ? user.value : 'The first recipient'}
          {...from}
        />
        <NativeSelect label="Send" data={choices(SEVERITIES)} {...severity} />
      </Group>
      <Group grow align="flex-start">
        <TextInput label="SMTP server" data-field="host" required spellCheck={false} {...host} />
        <TextInput
          label="Greeting (EHLO)"
          data-field="helo"
          placeholder="Each server's name"
          {...helo}
        />
      </Group>
      <Group grow align="flex-start">
        <NativeSelect label="Security" data={choices(SECURITIES)} {...security} />
        <TextInput
          label="Port"
          data-field="port"
          placeholder="The usual one"
          inputMode="numeric"
          pattern="\d*"
          {...port}
        />
      </Group>
      <NameInput {...name} />
      {encrypted && (
        <>
          <Group grow align="flex-start">
            <TextInput label="User" data-field="user" autoComplete="off" {...user} />
            <PasswordInput
              label="Password"
              data-field="password"
              autoComplete="new-password"
              {...password}
            />
          </Group>
          <AuthorityInput {...authority} />
        </>
      )}
    </ChangeDialog>
  )
}

function ChatDialog() {
  const [kind, authority] = [useText('slack'), useText()]
  const [url, name, severity] = [useText(), useText(), useText('warning')]
  const body = {
    kind: kind.value as ChatKind,
    name: name.value.trim() || undefined,
    authority: authority.value || undefined,
    url: url.value,
    severity: severity.value as AlertSettings['severity'],
  } as const
  return (
    <ChangeDialog
      title="Send alerts to a chat"
      submit="Add"
      run={() => call('addAlertDestination', { body })}
      done={ADDED}
    >
      <NativeSelect label="Service" data={choices(CHAT_TITLES)} {...kind} />
      <TextInput
        label="Webhook URL"
        data-field="url"
        description="An incoming webhook, a workflow of Teams, or a topic of ntfy. It is not shown again."
        type="url"
        required
        data-autofocus
        {...url}
      />
      <NameInput {...name} />
      <NativeSelect label="Send" data={choices(SEVERITIES)} {...severity} />
      <AuthorityInput {...authority} />
    </ChangeDialog>
  )
}

function DeleteDialog({ id, name, target }: AlertDestination) {
  return (
    <ChangeDialog
      destructive
      title="Delete the destination?"
      submit="Delete"
      run={() => call('deleteAlertDestination', { id })}
      done="The destination is deleted."
    >
      <Text>
        No more alerts will go to {name ?? target} (ID {id}).
      </Text>
    </ChangeDialog>
  )
}
