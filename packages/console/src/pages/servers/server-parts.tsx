/** A server's state and actions, for the list and for its page. */

import type { InventoryServer } from '@ashlar/contract'
import { ActionMenu } from '../../ui/action-menu.tsx'
import { HealthStatus, Status } from '../../ui/status.tsx'
import { BeginMaintenanceDialog, DetachDialog, EndMaintenanceDialog } from './server-dialogs.tsx'

export function ServerStatus({ server }: { server: InventoryServer }) {
  if (server.maintenance) return <Status tone="info">Maintenance</Status>
  if (!server.connected) return <Status tone="critical">Down</Status>
  return <HealthStatus state={server.health.state} />
}

export function ServerActions({ server, large }: { server: InventoryServer; large?: boolean }) {
  return (
    <ActionMenu
      large={large}
      label={`Actions for ${server.hostname}`}
      actions={[
        server.maintenance
          ? { label: 'End maintenance', dialog: <EndMaintenanceDialog server={server} /> }
          : { label: 'Begin maintenance', dialog: <BeginMaintenanceDialog server={server} /> },
        { label: 'Detach', dialog: <DetachDialog server={server} />, disabled: server.local },
      ]}
    />
  )
}
