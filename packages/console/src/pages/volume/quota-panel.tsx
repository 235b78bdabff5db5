/** A volume's limited directories, their usage, and changes of the limits. */

import {
  type InventoryVolume,
  type QuotaDirectory,
  type QuotaLimitKind,
  type QuotaLimitView,
  sizeText,
} from '@ashlar/contract'
import { readCount } from '@ashlar/contract/values'
import { Group, NativeSelect, Stack, Text, TextInput } from '@mantine/core'
import { useState } from 'react'
import { call } from '../../api/client.ts'
import { useQuota } from '../../api/queries.ts'
import { formatNumber } from '../../format.ts'
import { ChangeButton } from '../../ui/change-button.tsx'
import { ChangeDialog } from '../../ui/change-dialog.tsx'
import { type Column, DataTable } from '../../ui/data-table.tsx'
import { DialogButton } from '../../ui/dialogs.tsx'
import { type Size, SizeInput, sizeBytes, useText } from '../../ui/fields.tsx'
import { Loaded } from '../../ui/loaded.tsx'
import { Notice } from '../../ui/notice.tsx'
import { Panel } from '../../ui/panel.tsx'
import { Status } from '../../ui/status.tsx'

interface Row {
  readonly path: string
  readonly kind: QuotaLimitKind
  readonly used: number
  readonly limit: QuotaLimitView
}

function rowsOf({ path, usedBytes, files, directories, limits }: QuotaDirectory): Row[] {
  return [
    ...(limits.bytes
      ? [{ path, kind: 'bytes', used: usedBytes, limit: limits.bytes } as const]
      : []),
    ...(limits.objects
      ? [{ path, kind: 'objects', used: files + directories, limit: limits.objects } as const]
      : []),
  ]
}

function amount(kind: QuotaLimitKind, value: number): string {
  return kind === 'bytes' ? sizeText(value) : `${formatNumber(value)} objects`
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
        <DialogButton size="xs" variant="default" dialog={<RemoveDialog name={name} row={row} />}>
          Remove
        </DialogButton>
      ),
    },
  ]
}

export function QuotaPanel({ volume: { name, status } }: { volume: InventoryVolume }) {
  const started = status === 'started'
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
              empty={started ? 'No directory has a limit.' : 'The volume is not started.'}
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

function LimitDialog({ name }: { name: string }) {
  const path = useText('/')
  const objects = useText('100000')
  const [kind, setKind] = useState<QuotaLimitKind>('bytes')
  const [size, setSize] = useState<Size>({ amount: '10', unit: 'GiB' })
  const hard = () => (kind === 'bytes' ? sizeBytes(size) : readCount(objects.value))
  return (
    <ChangeDialog
      title="Set a limit"
      submit="Save"
      run={() => call('setQuotaLimit', { name, body: { path: path.value, kind, hard: hard() } })}
      done={`${path.value} is limited.`}
    >
      <TextInput
        label="Directory"
        description="From the root of the volume."
        required
        spellCheck={false}
        {...path}
      />
      <NativeSelect
        label="Limit on"
        data={[
          { value: 'bytes', label: 'Bytes' },
          { value: 'objects', label: 'Files and directories' },
        ]}
        value={kind}
        onChange={event => setKind(event.target.value as QuotaLimitKind)}
      />
      {kind === 'bytes' ? (
        <SizeInput label="Hard limit" value={size} onChange={setSize} />
      ) : (
        <TextInput label="Hard limit" required {...objects} />
      )}
    </ChangeDialog>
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
      <Text>All limits are erased.</Text>
    </ChangeDialog>
  )
}
