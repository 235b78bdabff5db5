/** A volume's protection and its gaps, and the dialog of `volume protect`. */

import type { InventoryVolume, ProtectionItem } from '@ashlar/contract'
import { Checkbox, Text } from '@mantine/core'
import { call } from '../../api/client.ts'
import { useProtection } from '../../api/queries.ts'
import { usePreview } from '../../api/use-preview.ts'
import { ChangeDialog } from '../../ui/change-dialog.tsx'
import { Command } from '../../ui/command.tsx'
import { type Column, DataTable, Stacked } from '../../ui/data-table.tsx'
import { DialogButton } from '../../ui/dialogs.tsx'
import { ForceCheckbox, useCheck } from '../../ui/fields.tsx'
import { Loaded } from '../../ui/loaded.tsx'
import { Panel } from '../../ui/panel.tsx'
import { Status } from '../../ui/status.tsx'
import { ProtectionLevel } from './protection-status.tsx'

const STATES = {
  ok: <Status tone="ok">Covered</Status>,
  gap: <Status tone="warning">Gap</Status>,
  unknown: <Status tone="neutral">Unknown</Status>,
}

export function ProtectionPanel({ volume: { name, status, health } }: { volume: InventoryVolume }) {
  const query = useProtection(name)
  const level = query.data?.[0]?.level
  const columns: Column<ProtectionItem>[] = [
    { title: 'Topic', width: 140, cell: ({ title }) => <Text fw={520}>{title}</Text> },
    { title: 'State', width: 120, cell: ({ state }) => STATES[state] },
    { title: 'Finding', cell: ({ summary }) => summary },
    {
      title: 'Remedy',
      width: '36%',
      cell: ({ remedy }) =>
        health.problems.some(problem => problem.remedy === remedy)
          ? 'See the problem above.'
          : remedy && <Command text={remedy} />,
    },
  ]
  return (
    <Panel
      flush
      title="Protection"
      description="A gap does not change the volume’s health."
      actions={
        <>
          {level && <ProtectionLevel level={level} />}
          {status === 'started' && (
            <DialogButton size="xs" variant="default" dialog={<ProtectDialog name={name} />}>
              Protect the volume
            </DialogButton>
          )}
        </>
      }
    >
      <Loaded query={query}>
        {([own]) => (
          <DataTable columns={columns} rows={own?.items ?? []} rowKey={item => item.topic} />
        )}
      </Loaded>
    </Panel>
  )
}

function ProtectDialog({ name }: { name: string }) {
  const [secure, force] = [useCheck(), useCheck()]
  const plan = usePreview(`protect ${name}`, { secure: secure.checked }, body =>
    call('planProtection', { name, body }),
  )
  const protect = async () => {
    await plan.requireUnchanged(({ steps }) => steps)
    const body = { secure: secure.checked, force: secure.checked && force.checked }
    return call('protectVolume', { name, body })
  }
  return (
    <ChangeDialog
      title={`Protect ${name}`}
      submit="Protect"
      preview={plan}
      run={protect}
      done={({ steps }) =>
        steps.some(({ action }) => action === 'change')
          ? `The protection of ${name} is switched on.`
          : 'There was nothing to change.'
      }
    >
      <Checkbox label="Also secure the volume" {...secure} />
      {secure.checked && (
        <ForceCheckbox
          description="Cut off connected clients that have no credentials."
          {...force}
        />
      )}
      {plan.data === undefined && plan.isPending && <Text c="dimmed">Inspecting the bricks…</Text>}
      {plan.data?.steps.map(({ name: step, summary, cost }) => (
        <div key={step}>
          <Stacked below={cost === undefined ? 'No change.' : `Cost: ${cost}`}>{summary}</Stacked>
        </div>
      ))}
    </ChangeDialog>
  )
}
