/** Lists, creates and revokes tokens. */

import type { Role, TokenView } from '@ashlar/contract'
import { Radio, Stack, Text, TextInput } from '@mantine/core'
import { use, useState } from 'react'
import { call } from '../../api/client.ts'
import { useTokens } from '../../api/queries.ts'
import { SessionContext } from '../../api/session.ts'
import { formatTime } from '../../format.ts'
import { ChangeDialog } from '../../ui/change-dialog.tsx'
import { type Column, DataTable } from '../../ui/data-table.tsx'
import { DialogButton } from '../../ui/dialogs.tsx'
import { useText } from '../../ui/fields.tsx'
import { Loaded } from '../../ui/loaded.tsx'
import { Notice } from '../../ui/notice.tsx'
import { Panel } from '../../ui/panel.tsx'
import { Status } from '../../ui/status.tsx'
import { useShowSecret } from './secret-dialog.tsx'

const COLUMNS: readonly Column<TokenView>[] = [
  { title: 'Name', cell: ({ name }) => <Text fw={520}>{name}</Text> },
  {
    title: 'Role',
    cell: ({ role }) => <Status tone={role === 'admin' ? 'info' : 'neutral'}>{role}</Status>,
  },
  {
    title: 'Volume',
    cell: ({ role, volume }) => (role === 'quota' ? (volume ?? '(deleted)') : 'All'),
  },
  { title: 'Created', cell: ({ created }) => formatTime(created) },
  {
    cell: ({ name }) => (
      <DialogButton
        size="xs"
        variant="default"
        aria-label={`Revoke ${name}`}
        dialog={<RevokeDialog name={name} />}
      >
        Revoke
      </DialogButton>
    ),
  },
]

export function TokensPanel() {
  const tokens = useTokens()
  return (
    <Panel
      flush
      title="Tokens"
      description="Tokens give access to the console, the API and the metrics, on every server."
      actions={
        <DialogButton size="xs" dialog={<CreateDialog />}>
          Create token
        </DialogButton>
      }
    >
      <Loaded query={tokens}>
        {rows => <DataTable columns={COLUMNS} rows={rows} rowKey={token => token.name} />}
      </Loaded>
    </Panel>
  )
}

function CreateDialog() {
  const showSecret = useShowSecret()
  const name = useText()
  const volume = useText()
  const [role, setRole] = useState<Role>('read-only')
  return (
    <ChangeDialog
      title="Create a token"
      submit="Create"
      run={() =>
        call('createToken', {
          body: { name: name.value, role, volume: role === 'quota' ? volume.value : undefined },
        })
      }
      onDone={created => showSecret(`Token ${created.name}`, created.token)}
    >
      <TextInput
        label="Name"
        data-field="name"
        description="It appears in the audit log."
        required
        data-autofocus
        {...name}
      />
      <Radio.Group label="Role" value={role} onChange={setRole}>
        <Stack gap="xs" mt="xs">
          <Radio
            value="read-only"
            label="Read-only"
            description="Changes nothing, sees no secret."
          />
          <Radio
            value="quota"
            label="Quota"
            description="Only the limits of one volume, as for Kubernetes. It cannot log in."
          />
          <Radio value="admin" label="Admin" description="As powerful as root on the servers." />
        </Stack>
      </Radio.Group>
      {role === 'quota' && <TextInput label="Volume" data-field="volume" required {...volume} />}
    </ChangeDialog>
  )
}

function RevokeDialog({ name }: { name: string }) {
  const own = use(SessionContext)?.name === name
  return (
    <ChangeDialog
      destructive
      title={`Revoke ${name}?`}
      submit="Revoke"
      run={() => call('revokeToken', { name })}
      done={`${name} is revoked.`}
    >
      <Text>Programs that use the token lose access, and its sessions end.</Text>
      {own && <Notice tone="warning">You are logged in with this token.</Notice>}
    </ChangeDialog>
  )
}
