/** A volume's snapshots, newest first. */

import { type InventoryVolume, sizeText, type SnapshotView } from '@ashlar/contract'
import { Button, Group, Text } from '@mantine/core'
import { useSnapshots, useSnapshotSpace } from '../../api/queries.ts'
import { formatTime } from '../../format.ts'
import { ActionMenu } from '../../ui/action-menu.tsx'
import { type Column, DataTable } from '../../ui/data-table.tsx'
import { DialogButton, useShowDialog } from '../../ui/dialogs.tsx'
import { Loaded } from '../../ui/loaded.tsx'
import { Panel } from '../../ui/panel.tsx'
import { Status } from '../../ui/status.tsx'
import {
  ActivationDialog,
  CloneDialog,
  CreateDialog,
  DeleteDialog,
  RestoreDialog,
} from './snapshot-dialogs.tsx'
import { METHODS, SpaceDialog } from './space-dialog.tsx'

export function SnapshotsPanel({ volume: { name, status } }: { volume: InventoryVolume }) {
  const started = status === 'started'
  const query = useSnapshots(name)
  const ready = query.data?.snapshots.filter(({ state }) => state === 'ready') ?? []
  const { data: space, isError } = useSnapshotSpace(name, ready.length)
  const sizeOf = (bytes: number | null | undefined): string => {
    if (space === undefined && !isError) return 'Measuring …'
    return typeof bytes === 'number'
      ? `${space?.estimated ? 'About ' : ''}${sizeText(bytes)}`
      : 'Unknown'
  }
  const held =
    typeof space?.heldBytes === 'number'
      ? `Together they hold ${sizeOf(space.heldBytes).replace('About', 'about')}. `
      : ''
  const columns: Column<SnapshotView>[] = [
    { title: 'Snapshot', cell: snapshot => <Name snapshot={snapshot} /> },
    { title: 'Taken', cell: ({ created }) => formatTime(created) },
    { title: 'State', cell: snapshot => <State snapshot={snapshot} /> },
    { title: 'Method', cell: ({ methods }) => methods.map(method => METHODS[method]).join(', ') },
    {
      title: 'Freed with all older ones',
      cell: snapshot =>
        snapshot.state === 'ready' &&
        sizeOf(space?.snapshots.find(each => each.name === snapshot.name)?.freedBytes),
    },
    { title: 'Actions', cell: snapshot => <Actions snapshot={snapshot} started={started} /> },
  ]
  return (
    <Loaded query={query}>
      {({ snapshots }) => (
        <Panel
          flush
          title="Snapshots"
          description={`${held}They are stored on the volume’s own bricks, so they do not replace a backup.`}
          actions={
            started && (
              <DialogButton size="xs" dialog={<CreateDialog volume={name} />}>
                Take a snapshot
              </DialogButton>
            )
          }
        >
          <DataTable
            columns={columns}
            rows={snapshots.toReversed()}
            rowKey={snapshot => snapshot.name}
            empty="The volume has no snapshots."
          />
        </Panel>
      )}
    </Loaded>
  )
}

function Name({ snapshot: { name, description } }: { snapshot: SnapshotView }) {
  return (
    <>
      <Text fw={520}>{name}</Text>
      <Text size="xs" c="dimmed">
        {description}
      </Text>
    </>
  )
}

function State({ snapshot: { state, complete, degraded, active } }: { snapshot: SnapshotView }) {
  if (state === 'foreign') return <Status tone="neutral">Left by GlusterFS</Status>
  if (state === 'creating') return <Status tone="neutral">Being created</Status>
  if (!complete) return <Status tone="warning">Lacks files</Status>
  if (degraded) return <Status tone="warning">Less redundancy</Status>
  return active ? <Status tone="ok">Active</Status> : <Status tone="neutral">Not active</Status>
}

function Actions({ snapshot, started }: { snapshot: SnapshotView; started: boolean }) {
  const show = useShowDialog()
  const { name, state, active } = snapshot
  const usable = snapshot.complete || snapshot.omitted !== undefined
  if (state === 'foreign') return null
  const ready = state === 'ready'
  const actions = [
    {
      label: active ? 'Deactivate' : 'Activate',
      dialog: <ActivationDialog snapshot={snapshot} />,
      disabled: !ready,
    },
    { label: 'Clone', dialog: <CloneDialog snapshot={snapshot} />, disabled: !ready || !usable },
    {
      label: started ? 'Restore (stop the volume first)' : 'Restore',
      dialog: <RestoreDialog snapshot={snapshot} />,
      disabled: !ready || !usable || started,
    },
    { label: 'Delete', dialog: <DeleteDialog snapshot={snapshot} /> },
  ]
  return (
    <Group gap="xs" wrap="nowrap">
      <Button
        size="xs"
        variant="default"
        disabled={!ready}
        onClick={() => show(<SpaceDialog name={name} />)}
      >
        Space
      </Button>
      <ActionMenu label={`Actions for ${name}`} actions={actions} />
    </Group>
  )
}
