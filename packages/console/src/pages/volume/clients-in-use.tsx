/** The clients that use a started volume, without the pool's own processes. */

import { Text } from '@mantine/core'
import { useConnections } from '../../api/queries.ts'
import { count } from '../../format.ts'
import { Loaded } from '../../ui/loaded.tsx'
import { Warnings } from '../../ui/notice.tsx'
import { type ConnectedClient, connectedClients } from './connected-clients.ts'

const SHOWN_MAX = 10

export function ClientsInUse({ name }: { name: string }) {
  return (
    <Loaded query={useConnections(name)}>
      {status => {
        if (status.bricks.every(({ clients }) => clients === undefined))
          return <Text>No brick replies, so the clients are unknown.</Text>
        return (
          <>
            <ClientList clients={connectedClients(status)} />
            <Warnings of={status.warnings} />
          </>
        )
      }}
    </Loaded>
  )
}

function ClientList({ clients }: { clients: readonly ConnectedClient[] }) {
  if (clients.length === 0) return <Text>No client uses the volume.</Text>
  const total = clients.reduce((sum, client) => sum + client.count, 0)
  return (
    <div>
      <Text fw={560}>The volume is in use by {count(total, 'client')}:</Text>
      <Text component="ul" pl="lg">
        {clients
          .slice(0, SHOWN_MAX)
          .map(describe)
          .map(line => (
            <li key={line}>{line}</li>
          ))}
        {clients.length > SHOWN_MAX && <li>Others, which the Clients tab lists</li>}
      </Text>
    </div>
  )
}

function describe(client: ConnectedClient): string {
  const { address, process, certificateName } = client
  const host = certificateName === undefined ? address : `${certificateName} (${address})`
  if (process === 'fuse') return `${host}: ${count(client.count, 'mount')}`
  return `${host}: ${count(client.count, 'process', 'processes')} named “${process}”`
}
