/** Lists, adds, tests and deletes webhooks. */

import type { EventSeverity, WebhookView } from '@ashlar/contract'
import { Group, NativeSelect, Text, TextInput } from '@mantine/core'
import { call } from '../../api/client.ts'
import { useWebhooks } from '../../api/queries.ts'
import { ChangeDialog } from '../../ui/change-dialog.tsx'
import { type Column, DataTable, Stacked } from '../../ui/data-table.tsx'
import { DialogButton } from '../../ui/dialogs.tsx'
import { useText } from '../../ui/fields.tsx'
import { Loaded } from '../../ui/loaded.tsx'
import { Panel } from '../../ui/panel.tsx'
import { Status } from '../../ui/status.tsx'
import { useShowSecret } from './secret-dialog.tsx'
import { TestButton } from './test-button.tsx'

const SEVERITIES = [
  { value: 'info', label: 'Any severity' },
  { value: 'warning', label: 'Warning or critical' },
  { value: 'critical', label: 'Critical only' },
]

const COLUMNS: readonly Column<WebhookView>[] = [
  {
    title: 'URL',
    cell: hook => <Stacked below={`${selectionText(hook)} · ID ${hook.id}`}>{hook.url}</Stacked>,
  },
  { title: 'Deliveries', cell: hook => <Deliveries hook={hook} /> },
  {
    cell: hook => (
      <Group gap={6} wrap="nowrap">
        <TestButton test={() => call('testWebhook', { id: hook.id })} />
        <DialogButton size="xs" variant="default" dialog={<DeleteDialog hook={hook} />}>
          Delete
        </DialogButton>
      </Group>
    ),
  },
]

export function WebhooksPanel() {
  const hooks = useWebhooks()
  return (
    <Panel
      flush
      title="Webhooks"
      description="Each server posts its events to these URLs, with a signature."
      actions={
        <DialogButton size="xs" variant="default" dialog={<AddDialog />}>
          Add webhook
        </DialogButton>
      }
    >
      <Loaded query={hooks}>
        {rows => <DataTable columns={COLUMNS} rows={rows} rowKey={hook => hook.id} />}
      </Loaded>
    </Panel>
  )
}

function selectionText({ events, severity }: WebhookView): string {
  const least = SEVERITIES.find(({ value }) => value === severity)?.label.toLowerCase()
  return `${events.join(', ') || 'All events'}${least === undefined ? '' : `, ${least}`}`
}

function Deliveries({ hook: { deliveries } }: { hook: WebhookView }) {
  const failure = deliveries.find(each => each.failure !== null)?.failure
  const [delivered, pending, dropped] = (['delivered', 'pending', 'dropped'] as const).map(key =>
    deliveries.reduce((sum, each) => sum + each[key], 0),
  )
  return (
    <Stacked below={failure}>
      {delivered} delivered, {pending} pending, {dropped} dropped{' '}
      {failure && <Status tone="critical">Failing</Status>}
    </Stacked>
  )
}

function AddDialog() {
  const showSecret = useShowSecret()
  const target = useText()
  const events = useText()
  const severity = useText('info')
  return (
    <ChangeDialog
      title="Add a webhook"
      submit="Add"
      run={() =>
        call('addWebhook', {
          body: {
            url: target.value,
            events: events.value.match(/[^\s,]+/g) ?? [],
            severity: severity.value as EventSeverity,
          },
        })
      }
      onDone={({ secret }) => showSecret('Key of the signatures', secret)}
    >
      <TextInput label="URL" data-field="url" type="url" required data-autofocus {...target} />
      <TextInput
        label="Events"
        data-field="events"
        description="Names such as PROBLEM_RAISED, separated by commas. Empty: all events."
        {...events}
      />
      <NativeSelect label="Severity" data={SEVERITIES} {...severity} />
    </ChangeDialog>
  )
}

function DeleteDialog({ hook }: { hook: WebhookView }) {
  return (
    <ChangeDialog
      destructive
      title="Delete the webhook?"
      submit="Delete"
      run={() => call('deleteWebhook', { id: hook.id })}
      done="The webhook is deleted."
    >
      <Text>
        {hook.url} (ID {hook.id}) will receive no more events.
      </Text>
    </ChangeDialog>
  )
}
