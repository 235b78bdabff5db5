/** A volume's SMB and NFS shares. */

import type { InventoryVolume, ShareProtocol, ShareView } from '@ashlar/contract'
import { Checkbox, NativeSelect, Text, TextInput } from '@mantine/core'
import { useState } from 'react'
import { call } from '../../api/client.ts'
import { useShares } from '../../api/queries.ts'
import { ChangeDialog } from '../../ui/change-dialog.tsx'
import { type Column, DataTable } from '../../ui/data-table.tsx'
import { DialogButton } from '../../ui/dialogs.tsx'
import { useText } from '../../ui/fields.tsx'
import { Loaded } from '../../ui/loaded.tsx'
import { Panel } from '../../ui/panel.tsx'
import { Status } from '../../ui/status.tsx'

function addressOf({ protocol, server, name }: ShareView): string {
  return `${protocol}://${server}/${name}`
}

function columns(name: string): Column<ShareView>[] {
  return [
    { title: 'Address', cell: share => <Text fw={520}>{addressOf(share)}</Text> },
    { title: 'Directory', cell: ({ directory }) => directory },
    { title: 'Access', cell: ({ readOnly }) => (readOnly ? 'Read-only' : 'Read and write') },
    { title: 'Admits', cell: ({ users, hosts }) => [...users, ...hosts].join(', ') },
    {
      title: 'State',
      cell: ({ online, reason }) => (
        <>
          <Status tone={online ? 'ok' : 'critical'}>{online ? 'Online' : 'Offline'}</Status>
          <Text size="xs">{reason}</Text>
        </>
      ),
    },
    {
      title: 'Actions',
      cell: share => (
        <DialogButton
          size="xs"
          variant="default"
          dialog={<RemoveDialog name={name} share={share} />}
        >
          Remove
        </DialogButton>
      ),
    },
  ]
}

export function SharesPanel({ volume: { name, status } }: { volume: InventoryVolume }) {
  return (
    <Loaded query={useShares(name)}>
      {({ shares }) => (
        <Panel
          flush
          title="SMB and NFS shares"
          description="Through a server's Samba or NFS-Ganesha."
          actions={
            status === 'started' && (
              <DialogButton size="xs" dialog={<ShareDialog name={name} />}>
                Add a share
              </DialogButton>
            )
          }
        >
          <DataTable
            columns={columns(name)}
            rows={shares}
            rowKey={addressOf}
            empty="The volume is not shared."
          />
        </Panel>
      )}
    </Loaded>
  )
}

function listOf(text: string): string[] {
  return text.split(',').flatMap(item => item.trim() || [])
}

function ShareDialog({ name }: { name: string }) {
  const [protocol, setProtocol] = useState<ShareProtocol>('smb')
  const [readOnly, setReadOnly] = useState(false)
  const shareName = useText(name)
  const server = useText('')
  const directory = useText('/')
  const hosts = useText('')
  const users = useText('')
  const body = {
    protocol,
    readOnly,
    name: shareName.value,
    server: server.value || undefined,
    directory: directory.value,
    hosts: listOf(hosts.value),
    users: protocol === 'smb' ? listOf(users.value) : [],
  }
  return (
    <ChangeDialog
      title="Add a share"
      submit="Share"
      run={() => call('setShare', { name, body })}
      done="The share is saved."
    >
      <NativeSelect
        label="Protocol"
        data={[
          { value: 'smb', label: 'SMB' },
          { value: 'nfs', label: 'NFS' },
        ]}
        value={protocol}
        onChange={event => setProtocol(event.target.value as ShareProtocol)}
      />
      <TextInput
        label="Name"
        description="A share of this name is replaced."
        required
        {...shareName}
      />
      <TextInput label="Server" placeholder="This server" spellCheck={false} {...server} />
      <TextInput label="Directory" required spellCheck={false} {...directory} />
      <TextInput
        label="Hosts"
        description="Addresses or networks, between commas."
        required={protocol === 'nfs'}
        {...hosts}
      />
      {protocol === 'smb' && (
        <TextInput label="Users" description="Users or @groups, between commas." {...users} />
      )}
      <Checkbox
        label="Read-only"
        checked={readOnly}
        onChange={event => setReadOnly(event.target.checked)}
      />
    </ChangeDialog>
  )
}

function RemoveDialog({ name, share }: { name: string; share: ShareView }) {
  return (
    <ChangeDialog
      destructive
      title={`Remove ${addressOf(share)}?`}
      submit="Remove"
      run={() =>
        call('removeShare', { name, body: { protocol: share.protocol, name: share.name } })
      }
      done="The share is removed."
    >
      <Text>Its clients are disconnected. The files stay.</Text>
    </ChangeDialog>
  )
}
