/** Peer probe and peer detach. */

import type { InventoryServer } from '@ashlar/contract'
import { Checkbox, Text, TextInput } from '@mantine/core'
import { call } from '../../api/client.ts'
import { ChangeDialog } from '../../ui/change-dialog.tsx'
import { useCheck, useText } from '../../ui/fields.tsx'

export function ProbeDialog() {
  const field = useText()
  const host = field.value.trim()
  return (
    <ChangeDialog
      title="Add a server"
      submit="Probe"
      run={() => call('probePeer', { body: { host } })}
      done={({ outcome }) =>
        outcome === 'joined' ? `${host} has joined the pool.` : `${host} is in the pool already.`
      }
    >
      <TextInput
        label="Host name or address"
        description="The server must run glusterd, have etcd installed, and be in no other pool."
        required
        data-autofocus
        {...field}
      />
    </ChangeDialog>
  )
}

export function DetachDialog({ server: { hostname } }: { server: InventoryServer }) {
  const force = useCheck()
  return (
    <ChangeDialog
      destructive
      title={`Detach ${hostname}?`}
      submit="Detach"
      run={() => call('detachPeer', { host: hostname, query: { force: force.checked } })}
      done={`${hostname} has left the pool.`}
    >
      <Text>
        The server must have no bricks. Clients that fetch their volfiles from it must be mounted
        again from another server.
      </Text>
      <Checkbox label="Force" description="Detach it even if it is down." {...force} />
    </ChangeDialog>
  )
}
