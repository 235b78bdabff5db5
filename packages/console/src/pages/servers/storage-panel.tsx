/** The directories below which the pool creates the bricks of volumes that are sized. */

import { type RegisterStorageRequest, sizeText, type StorageView } from '@ashlar/contract'
import { NativeSelect, Text, TextInput } from '@mantine/core'
import { HardDrive } from 'lucide-react'
import { call } from '../../api/client.ts'
import { useServers, useStorage } from '../../api/queries.ts'
import { placeName } from '../../places.ts'
import { ActionMenu } from '../../ui/action-menu.tsx'
import { CapacityBar } from '../../ui/capacity-bar.tsx'
import { ChangeDialog } from '../../ui/change-dialog.tsx'
import { type Column, DataTable, Stacked } from '../../ui/data-table.tsx'
import { DialogButton } from '../../ui/dialogs.tsx'
import { Empty } from '../../ui/empty.tsx'
import { ForceCheckbox, useCheck, useText } from '../../ui/fields.tsx'
import { Loaded } from '../../ui/loaded.tsx'
import { Panel } from '../../ui/panel.tsx'
import { Status } from '../../ui/status.tsx'

const COLUMNS: readonly Column<StorageView>[] = [
  { title: 'Directory', cell: ({ host, path }) => <Stacked below={host}>{path}</Stacked> },
  {
    title: 'State',
    cell: ({ online }) => (
      <Status tone={online ? 'ok' : 'critical'}>{online ? 'Online' : 'Offline'}</Status>
    ),
  },
  { title: 'Bricks', cell: storage => storage.bricks },
  { title: 'Allocated', cell: storage => sizeText(storage.allocatedBytes) },
  { title: 'Available', cell: storage => sizeText(storage.availableBytes) },
  { title: 'Capacity', width: 240, cell: storage => <CapacityBar capacity={storage.capacity} /> },
  {
    cell: storage => (
      <ActionMenu
        label={`Actions for ${placeName(storage)}`}
        actions={[{ label: 'Unregister', dialog: <UnregisterDialog storage={storage} /> }]}
      />
    ),
  },
]

/** Of the whole pool, or of one server. */
export function StoragePanel({ serverId }: { serverId?: string }) {
  const storage = useStorage()
  const empty = (
    <Empty icon={HardDrive} title="No storage is registered">
      Register a directory on each server. A new volume then needs only a name, a type and a size.
    </Empty>
  )
  return (
    <Panel flush title="Storage" actions={<RegisterStorageButton />}>
      <Loaded query={storage}>
        {rows => (
          <DataTable
            columns={COLUMNS}
            rows={rows.filter(row => serverId === undefined || row.serverId === serverId)}
            rowKey={row => row.id}
            empty={empty}
          />
        )}
      </Loaded>
    </Panel>
  )
}

export function RegisterStorageButton() {
  return (
    <DialogButton variant="default" size="xs" dialog={<RegisterDialog />}>
      Register storage
    </DialogButton>
  )
}

function RegisterDialog() {
  const hosts = useServers().data?.items.map(server => server.hostname) ?? []
  const server = useText()
  const directory = useText()
  const force = useCheck()
  const request: RegisterStorageRequest = {
    host: server.value || (hosts[0] ?? ''),
    path: directory.value,
    force: force.checked,
  }
  return (
    <ChangeDialog
      title="Register storage"
      submit="Register"
      run={() => call('registerStorage', { body: request })}
      done={`${placeName(request)} is registered.`}
    >
      <NativeSelect
        label="Server"
        data-field="host"
        data={hosts}
        {...server}
        value={request.host}
      />
      <TextInput
        label="Directory"
        data-field="path"
        description="Usually the mount point of a data disk."
        placeholder="/data/disk1"
        required
        data-autofocus
        {...directory}
      />
      <ForceCheckbox description="Accept a directory on the root file system." {...force} />
    </ChangeDialog>
  )
}

function UnregisterDialog({ storage }: { storage: StorageView }) {
  return (
    <ChangeDialog
      destructive
      title={`Unregister ${placeName(storage)}?`}
      submit="Unregister"
      run={() => call('unregisterStorage', { id: storage.id })}
      done={`${placeName(storage)} is unregistered.`}
    >
      <Text>The pool will create no more bricks there. No file is deleted.</Text>
    </ChangeDialog>
  )
}
