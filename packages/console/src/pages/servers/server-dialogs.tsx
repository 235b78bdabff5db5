/** Probe, detach, maintenance, and the restart of the pool. */

import type { InventoryServer } from '@ashlar/contract'
import { Checkbox, Text, TextInput } from '@mantine/core'
import { call } from '../../api/client.ts'
import { useMaintenance } from '../../api/queries.ts'
import { ChangeDialog } from '../../ui/change-dialog.tsx'
import { ForceCheckbox, useCheck, useText } from '../../ui/fields.tsx'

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
        data-field="host"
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
      <ForceCheckbox description="Detach it even if it is down." {...force} />
    </ChangeDialog>
  )
}

export function BeginMaintenanceDialog({
  server: { hostname: host },
}: {
  server: InventoryServer
}) {
  const force = useCheck()
  return (
    <ChangeDialog
      title={`Begin the maintenance of ${host}?`}
      submit="Stop its bricks"
      run={() => call('setMaintenance', { host, body: { enabled: true, force: force.checked } })}
      done={`${host} is in maintenance.`}
    >
      <Text>
        Its bricks stop until the maintenance ends. This is refused if a set would lose its quorum
        or its only good copy.
      </Text>
      <MaintenanceStatus host={host} />
      <ForceCheckbox description="Stop them even if files become unavailable." {...force} />
    </ChangeDialog>
  )
}

function MaintenanceStatus({ host }: { host: string }) {
  const { data, error } = useMaintenance(host)
  if (data === undefined) return <Text>{error?.message ?? 'Checking its bricks…'}</Text>
  const reasons = new Set([...data.obstacles, ...data.recovering].map(({ reason }) => reason))
  if (reasons.size === 0) return <Text>Its bricks are healed, and can stop.</Text>
  return [...reasons].map(reason => <Text key={reason}>{reason}</Text>)
}

export function EndMaintenanceDialog({ server: { hostname: host } }: { server: InventoryServer }) {
  return (
    <ChangeDialog
      title={`End the maintenance of ${host}?`}
      submit="Start its bricks"
      run={() => call('setMaintenance', { host, body: { enabled: false } })}
      done={`${host} has left maintenance.`}
    >
      <Text>Its bricks start, and self-heal brings them up to date.</Text>
    </ChangeDialog>
  )
}

export function RestartPoolDialog() {
  const all = useCheck()
  return (
    <ChangeDialog
      title="Restart the processes of the pool?"
      submit="Restart"
      run={() => call('startPoolRestart', { body: { all: all.checked } })}
      done="The restart is running. Follow it under Jobs."
    >
      <Text>
        Processes that run outdated code restart server by server, with a heal in between. Volumes
        that would become unavailable are left out.
      </Text>
      <Checkbox
        label="All processes"
        description="Also those that run the installed code."
        {...all}
      />
    </ChangeDialog>
  )
}
