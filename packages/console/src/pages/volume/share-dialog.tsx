/** Adds a share, or changes one. */

import type { ShareProtocol, ShareView } from '@ashlar/contract'
import { Checkbox, NativeSelect, TextInput } from '@mantine/core'
import { useState } from 'react'
import { call } from '../../api/client.ts'
import { ChangeDialog } from '../../ui/change-dialog.tsx'
import { useCheck, useText } from '../../ui/fields.tsx'

const PROTOCOLS = [
  { value: 'smb', label: 'SMB' },
  { value: 'nfs', label: 'NFS' },
]

const SWITCHES = {
  smb: {
    encrypt: 'Require encryption',
    leases: 'Let clients cache files, and miss changes from outside Samba',
    fruit: 'Use Samba’s module for macOS',
    nameSearch: 'Let the bricks search for other spellings of a name',
  },
  nfs: {
    rootSquash: 'Treat a client’s root as an anonymous user',
    privilegedPorts: 'Require a port below 1024',
  },
} as const

function listOf(text: string): string[] {
  return text.split(',').flatMap(item => item.trim() || [])
}

/** The protocol and the name identify a share, so those of an existing one are fixed. */
export function ShareDialog({ name, share }: { name: string; share?: ShareView }) {
  const [protocol, setProtocol] = useState<ShareProtocol>(share?.protocol ?? 'smb')
  const shareName = useText(share?.name ?? name)
  const server = useText(share?.server)
  const directory = useText(share?.directory ?? '/')
  const hosts = useText(share?.hosts.join(', '))
  const users = useText(share?.users.join(', '))
  const readOnly = useCheck(share?.readOnly)
  const [switches, setSwitches] = useState(() => switchesOf(share))
  const isNew = share === undefined
  const body = {
    protocol,
    readOnly: readOnly.checked,
    name: shareName.value,
    server: server.value || undefined,
    directory: directory.value,
    hosts: listOf(hosts.value),
    users: protocol === 'smb' ? listOf(users.value) : [],
    ...Object.fromEntries(switches.map(({ key, on }) => [key, on])),
  }
  return (
    <ChangeDialog
      title={isNew ? 'Add a share' : `Edit the share ${share.name}`}
      submit={isNew ? 'Share' : 'Save'}
      run={() => call('setShare', { name, body })}
      done="The share is saved."
    >
      {isNew && (
        <>
          <NativeSelect
            label="Protocol"
            data={PROTOCOLS}
            value={protocol}
            onChange={event => setProtocol(event.target.value as ShareProtocol)}
          />
          <TextInput
            label="Name"
            description="A share of this name is replaced."
            required
            {...shareName}
          />
        </>
      )}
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
      <Checkbox label="Read-only" {...readOnly} />
      {switches.map(({ key, label, on }) => (
        <Checkbox
          key={key}
          label={label}
          checked={on}
          onChange={() =>
            setSwitches(switches.map(each => (each.key === key ? { ...each, on: !on } : each)))
          }
        />
      ))}
    </ChangeDialog>
  )
}

/** A new share has none, and gets the defaults that suit its volume. */
function switchesOf(share: ShareView | undefined): { key: string; label: string; on: boolean }[] {
  if (share === undefined) return []
  return Object.entries<string>(SWITCHES[share.protocol]).map(([key, label]) => ({
    key,
    label,
    on: share[key as keyof ShareView] === true,
  }))
}
