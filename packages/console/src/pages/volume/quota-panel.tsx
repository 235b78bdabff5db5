/** A volume's limited directories, their usage, and changes of the limits. */

import {
  type InventoryVolume,
  type QuotaDirectory,
  type QuotaLimitKind,
  type QuotaLimitView,
  sizeText,
} from '@ashlar/contract'
import { Group, Stack, Text } from '@mantine/core'
import { call } from '../../api/client.ts'
import { useQuota } from '../../api/queries.ts'
import { ChangeButton } from '../../ui/change-button.tsx'
import { ChangeDialog } from '../../ui/change-dialog.tsx'
import { type Column, DataTable } from '../../ui/data-table.tsx'
import { DialogButton } from '../../ui/dialogs.tsx'
import { Loaded } from '../../ui/loaded.tsx'
import { Notice } from '../../ui/notice.tsx'
import { Panel } from '../../ui/panel.tsx'
import { Status } from '../../ui/status.tsx'
import { amount, LimitDialog, usageOf } from './limit-dialog.tsx'

interface Row {
  readonly path: string
  readonly kind: QuotaLimitKind
  readonly used: number
  readonly limit: QuotaLimitView
}

function rowsOf(directory: QuotaDirectory): Row[] {
  return (['bytes', 'objects'] as const).flatMap(kind => {
    const limit = directory.limits[kind]
    return limit === null
      ? []
      : { path: directory.path, kind, used: usageOf(directory, kind), limit }
  })
}

function State({ limit }: { limit: QuotaLimitView }) {
  if (limit.hardExceeded) return <Status tone="critical">Full</Status>
  if (limit.softExceeded) return <Status tone="warning">Above the soft limit</Status>
  return <Status tone="ok">Within the limit</Status>
}

function columns(name: string): Column<Row>[] {
  return [
    { title: 'Directory', cell: ({ path }) => <Text fw={520}>{path}</Text> },
    { title: 'Used', cell: ({ kind, used }) => amount(kind, used) },
    { title: 'Soft limit', cell: ({ kind, limit }) => amount(kind, limit.soft) },
    { title: 'Hard limit', cell: ({ kind, limit }) => amount(kind, limit.hard) },
    { title: 'State', cell: ({ limit }) => <State limit={limit} /> },
    {
      title: 'Actions',
      cell: row => (
        <Group gap={6} wrap="nowrap">
          <DialogButton
            size="xs"
            variant="default"
            dialog={<LimitDialog name={name} present={{ ...row, hard: row.limit.hard }} />}
          >
            Change
          </DialogButton>
          <DialogButton size="xs" variant="default" dialog={<RemoveDialog name={name} row={row} />}>
            Remove
          </DialogButton>
        </Group>
      ),
    },
  ]
}

export function QuotaPanel({ volume: { name, status, quota } }: { volume: InventoryVolume }) {
  const started = status === 'started'
  const whole = quota === undefined ? '' : ` It is limited to ${sizeText(quota.limitBytes)}.`
  return (
    <Loaded query={useQuota(name)}>
      {({ enabled, directories, warnings = [] }) => (
        <Stack>
          {warnings.map(warning => (
            <Notice key={warning} tone="warning">
              {warning}
            </Notice>
          ))}
          <Panel
            flush
            title="Limited directories"
            description={
              enabled ? 'A directory cannot grow beyond its hard limit.' : 'Quota is disabled.'
            }
            actions={started && <Actions name={name} enabled={enabled} />}
          >
            <DataTable
              columns={columns(name)}
              rows={directories.flatMap(rowsOf)}
              rowKey={({ kind, path }) => `${kind} ${path}`}
              empty={
                started
                  ? 'No directory has a limit.'
                  : `The volume is not started, so its directories cannot be listed.${whole}`
              }
            />
          </Panel>
        </Stack>
      )}
    </Loaded>
  )
}

function Actions({ name, enabled }: { name: string; enabled: boolean }) {
  if (!enabled) {
    return (
      <ChangeButton
        size="xs"
        run={() => call('setQuota', { name, body: { enabled: true } })}
        done="Quota is enabled."
      >
        Enable quota
      </ChangeButton>
    )
  }
  return (
    <Group gap="xs">
      <DialogButton size="xs" variant="default" dialog={<DisableDialog name={name} />}>
        Disable quota
      </DialogButton>
      <DialogButton size="xs" dialog={<LimitDialog name={name} />}>
        Set a limit
      </DialogButton>
    </Group>
  )
}

function RemoveDialog({ name, row: { path, kind, limit } }: { name: string; row: Row }) {
  return (
    <ChangeDialog
      title={`Remove the limit of ${path}?`}
      submit="Remove"
      run={() => call('removeQuotaLimit', { name, body: { path, kind } })}
      done="The limit is removed."
    >
      <Text>The directory can then grow beyond {amount(kind, limit.hard)}.</Text>
    </ChangeDialog>
  )
}

function DisableDialog({ name }: { name: string }) {
  return (
    <ChangeDialog
      destructive
      title={`Disable quota on ${name}?`}
      submit="Disable"
      run={() => call('setQuota', { name, body: { enabled: false } })}
      done="Quota is disabled."
    >
      <Text>All limits are erased, also one on the size of the whole volume.</Text>
    </ChangeDialog>
  )
}
