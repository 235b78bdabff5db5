/** Lists, creates and revokes the clients of secure volumes. */

import type { ClientView, CreatedClient } from '@ashlar/contract'
import { Button, Checkbox, Text, TextInput } from '@mantine/core'
import { call } from '../../api/client.ts'
import { useClients } from '../../api/queries.ts'
import { formatTime } from '../../format.ts'
import { ChangeDialog } from '../../ui/change-dialog.tsx'
import { type Column, DataTable } from '../../ui/data-table.tsx'
import { DialogButton, useShowDialog } from '../../ui/dialogs.tsx'
import { useCheck, useText } from '../../ui/fields.tsx'
import { Loaded } from '../../ui/loaded.tsx'
import { MountCommand } from '../../ui/mount-command.tsx'
import { Notice } from '../../ui/notice.tsx'
import { Panel } from '../../ui/panel.tsx'
import { Status } from '../../ui/status.tsx'
import { OneTimeDialog } from './secret-dialog.tsx'

const COLUMNS: readonly Column<ClientView>[] = [
  { title: 'Name', cell: ({ name }) => <Text fw={520}>{name}</Text> },
  { title: 'Volumes', cell: ({ volumes }) => volumes.join(', ') },
  {
    title: 'Access',
    cell: ({ readOnly }) => (
      <Status tone={readOnly ? 'neutral' : 'info'}>{readOnly ? 'read-only' : 'read-write'}</Status>
    ),
  },
  { title: 'Created', cell: ({ created }) => formatTime(created) },
  { title: 'Expires', cell: ({ expires }) => expires.slice(0, 10) },
  {
    cell: ({ name }) => (
      <DialogButton
        size="xs"
        variant="default"
        aria-label={`Revoke client ${name}`}
        dialog={<RevokeDialog name={name} />}
      >
        Revoke
      </DialogButton>
    ),
  },
]

export function ClientsPanel() {
  const clients = useClients()
  return (
    <Panel
      flush
      title="Clients"
      description="Credentials admit a client from any host, and encrypt its traffic. A secure volume admits no other clients."
      actions={
        <DialogButton size="xs" dialog={<CreateDialog />}>
          Create client
        </DialogButton>
      }
    >
      <Loaded query={clients}>
        {rows => (
          <DataTable
            columns={COLUMNS}
            rows={rows}
            rowKey={client => client.name}
            empty="No clients."
          />
        )}
      </Loaded>
    </Panel>
  )
}

function CreateDialog() {
  const show = useShowDialog()
  const name = useText()
  const volumes = useText()
  const readOnly = useCheck()
  const body = {
    name: name.value,
    volumes: volumes.value.split(/[,\s]+/).filter(each => each !== ''),
    readOnly: readOnly.checked,
  }
  return (
    <ChangeDialog
      title="Create a client"
      submit="Create"
      run={() => call('createClient', { body })}
      onDone={client => show(<CredentialsDialog client={client} />, { lasting: true })}
    >
      <TextInput label="Name" data-field="name" required data-autofocus {...name} />
      <TextInput
        label="Volumes"
        data-field="volumes"
        description="Separated by commas."
        required
        {...volumes}
      />
      <Checkbox label="Read-only" description="The bricks refuse every change." {...readOnly} />
    </ChangeDialog>
  )
}

function CredentialsDialog({ client: { name, volumes, credentials } }: { client: CreatedClient }) {
  const file = `${name}.pem`
  const href = `data:application/x-pem-file,${encodeURIComponent(credentials)}`
  const download = (
    <Button component="a" download={file} href={href} data-autofocus>
      Download {file}
    </Button>
  )
  return (
    <OneTimeDialog title={`Client ${name}`} action={download}>
      <Notice tone="warning">Download the file now. The pool does not store its key.</Notice>
      <Text>Save it in /etc/ashlar on a host that has Ashlar’s client, and run as root:</Text>
      <MountCommand name={volumes[0] ?? ''} client={name} />
    </OneTimeDialog>
  )
}

function RevokeDialog({ name }: { name: string }) {
  return (
    <ChangeDialog
      destructive
      title={`Revoke ${name}?`}
      submit="Revoke"
      run={() => call('revokeClient', { name })}
      done={`${name} is revoked.`}
    >
      <Text>The volumes disconnect the mounts that use these credentials.</Text>
    </ChangeDialog>
  )
}
