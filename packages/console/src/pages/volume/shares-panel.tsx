/** A volume's SMB and NFS shares. */

import type { InventoryVolume, ShareView } from '@ashlar/contract'
import { Group, Stack, Text } from '@mantine/core'
import { call } from '../../api/client.ts'
import { useShares } from '../../api/queries.ts'
import { ChangeDialog } from '../../ui/change-dialog.tsx'
import { type Column, DataTable, Stacked } from '../../ui/data-table.tsx'
import { DialogButton } from '../../ui/dialogs.tsx'
import { Loaded } from '../../ui/loaded.tsx'
import { Warnings } from '../../ui/notice.tsx'
import { Panel } from '../../ui/panel.tsx'
import { Status } from '../../ui/status.tsx'
import { ShareDialog } from './share-dialog.tsx'

function addressOf({ protocol, server, name }: ShareView): string {
  return `${protocol}://${server}/${name}`
}

function switchesText(share: ShareView): string {
  const names = [
    share.encrypt && 'encrypted',
    share.leases && 'client caches',
    share.fruit && 'macOS',
    share.nameSearch && 'name search',
    share.privilegedPorts && 'privileged ports',
    !share.rootSquash && 'root not squashed',
  ]
  return names.filter(Boolean).join(', ')
}

function noticesOf(shares: readonly ShareView[]): string[] {
  return shares.flatMap(share => (share.notices ?? []).map(text => `${addressOf(share)}: ${text}`))
}

function columns(name: string): Column<ShareView>[] {
  return [
    { title: 'Address', cell: share => <Text fw={520}>{addressOf(share)}</Text> },
    { title: 'Directory', cell: ({ directory }) => directory },
    {
      title: 'Access',
      cell: share => (
        <Stacked below={switchesText(share)}>
          {share.readOnly ? 'Read-only' : 'Read and write'}
        </Stacked>
      ),
    },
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
        <Group gap={6} wrap="nowrap">
          <DialogButton
            size="xs"
            variant="default"
            dialog={<ShareDialog name={name} share={share} />}
          >
            Edit
          </DialogButton>
          <DialogButton
            size="xs"
            variant="default"
            dialog={<RemoveDialog name={name} share={share} />}
          >
            Remove
          </DialogButton>
        </Group>
      ),
    },
  ]
}

export function SharesPanel({ volume: { name, status } }: { volume: InventoryVolume }) {
  return (
    <Loaded query={useShares(name)}>
      {({ shares }) => (
        <Stack>
          <Warnings of={noticesOf(shares)} />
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
        </Stack>
      )}
    </Loaded>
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
