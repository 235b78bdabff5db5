/** Adds a share, or changes one. */

import type { ShareProtocol, ShareSwitches, ShareView } from '@ashlar/contract'
import { Checkbox, NativeSelect, TextInput } from '@mantine/core'
import { useState } from 'react'
import { call } from '../../api/client.ts'
import { useVolumeDefinition } from '../../api/queries.ts'
import { ChangeDialog } from '../../ui/change-dialog.tsx'
import { useCheck, useText } from '../../ui/fields.tsx'
import { Notice } from '../../ui/notice.tsx'

const PROTOCOLS = [
  { value: 'smb', label: 'SMB' },
  { value: 'nfs', label: 'NFS' },
]

type SwitchKey = keyof ShareSwitches | 'rootSquash'

/** `initial` is the value for a new share. That of `encrypt` depends on the volume. */
const SWITCHES: Record<
  ShareProtocol,
  readonly { key: SwitchKey; label: string; description: string; initial?: boolean }[]
> = {
  smb: [
    { key: 'encrypt', label: 'Require encryption', description: 'Clients need SMB 3.' },
    {
      key: 'leases',
      label: 'Let clients cache files',
      description: 'They miss changes that are made through a mount, NFS or another server.',
      initial: false,
    },
    {
      key: 'fruit',
      label: 'Use Samba’s module for macOS',
      description: 'It stores resource forks of any size.',
      initial: true,
    },
    {
      key: 'nameSearch',
      label: 'Let the bricks search for names',
      description:
        'Creates are faster in large directories. Names are limited to 227 bytes, and any hanging mount of the server blocks new connections.',
      initial: false,
    },
  ],
  nfs: [
    {
      key: 'rootSquash',
      label: 'Treat a client’s root as an anonymous user',
      description: 'Otherwise it is root on the volume.',
      initial: true,
    },
    {
      key: 'privilegedPorts',
      label: 'Require a port below 1024',
      description: 'Otherwise any user of an admitted host can impersonate the others.',
      initial: true,
    },
  ],
}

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
  const secure = useVolumeDefinition(name).data?.secure === true
  const [chosen, setChosen] = useState<Partial<Record<SwitchKey, boolean>>>({})
  const isNew = share === undefined
  const switches = SWITCHES[protocol].map(({ initial = secure, ...each }) => ({
    ...each,
    on: chosen[each.key] ?? (isNew ? initial : share[each.key] === true),
  }))
  const body = {
    protocol,
    readOnly: readOnly.checked,
    name: shareName.value,
    server: server.value || undefined,
    directory: directory.value,
    hosts: listOf(hosts.value),
    users: protocol === 'smb' ? listOf(users.value) : [],
    ...Object.fromEntries(switches.map(({ key, on }) => [key, on])),
    // The volume may not be loaded yet, and glusterd knows whether it is secure.
    ...(isNew && protocol === 'smb' && { encrypt: chosen.encrypt ?? (secure || undefined) }),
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
            data-field="name"
            description="A share of this name is replaced."
            required
            {...shareName}
          />
        </>
      )}
      <TextInput
        label="Server"
        data-field="server"
        placeholder="This server"
        spellCheck={false}
        {...server}
      />
      <TextInput
        label="Directory"
        data-field="directory"
        required
        spellCheck={false}
        {...directory}
      />
      <TextInput
        label="Hosts"
        data-field="hosts"
        description="Addresses, networks or names, between commas."
        required={protocol === 'nfs'}
        {...hosts}
      />
      {protocol === 'smb' && (
        <TextInput
          label="Users"
          data-field="users"
          description="Users or @groups, between commas."
          {...users}
        />
      )}
      <Checkbox label="Read-only" {...readOnly} />
      {switches.map(({ key, label, description, on }) => (
        <Checkbox
          key={key}
          label={label}
          description={description}
          checked={on}
          onChange={() => setChosen({ ...chosen, [key]: !on })}
        />
      ))}
      {secure && (
        <Notice tone="warning">
          The clients of a share need no credentials of this secure volume.
          {protocol === 'nfs' && ' NFS is never encrypted.'}
        </Notice>
      )}
    </ChangeDialog>
  )
}
