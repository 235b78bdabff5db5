/** Whether a volume is secure, and its clients with their present load. */

import type { InventoryVolume } from '@ashlar/contract'
import { Text } from '@mantine/core'
import { call } from '../../api/client.ts'
import { useVolumeDefinition } from '../../api/queries.ts'
import { ChangeDialog } from '../../ui/change-dialog.tsx'
import { DialogButton } from '../../ui/dialogs.tsx'
import { ForceCheckbox, useCheck } from '../../ui/fields.tsx'
import { Loaded } from '../../ui/loaded.tsx'
import { Panel } from '../../ui/panel.tsx'
import { ClientActivityTable } from './activity-tables.tsx'

export function ConnectionsPanel({ volume: { name, status } }: { volume: InventoryVolume }) {
  const definition = useVolumeDefinition(name)
  return (
    <Loaded query={definition}>
      {({ secure = false }) => (
        <Panel
          flush
          title="Connected clients"
          description={
            secure
              ? 'The volume is secure: it admits only clients with credentials.'
              : 'The volume does not require credentials.'
          }
          actions={
            <DialogButton
              size="xs"
              variant="default"
              dialog={secure ? <OpenDialog name={name} /> : <SecureDialog name={name} />}
            >
              {secure ? 'Turn security off' : 'Secure the volume'}
            </DialogButton>
          }
        >
          {status === 'started' ? (
            <ClientActivityTable name={name} />
          ) : (
            <Text className="panel-row">The volume is not started.</Text>
          )}
        </Panel>
      )}
    </Loaded>
  )
}

function SecureDialog({ name }: { name: string }) {
  const force = useCheck()
  return (
    <ChangeDialog
      title={`Secure ${name}?`}
      submit="Secure"
      run={() => call('secureVolume', { name, body: { secure: true, force: force.checked } })}
      done={`${name} is secure.`}
    >
      <Text>
        All traffic is encrypted, and only clients from the Access page can mount the volume.
      </Text>
      <ForceCheckbox description="Cut off connected clients that have no credentials." {...force} />
    </ChangeDialog>
  )
}

function OpenDialog({ name }: { name: string }) {
  return (
    <ChangeDialog
      destructive
      title={`Turn off the security of ${name}?`}
      submit="Turn off"
      run={() => call('secureVolume', { name, body: { secure: false } })}
      done={`${name} no longer requires credentials.`}
    >
      <Text>The hosts in the volume’s auth.allow can then mount it without credentials.</Text>
    </ChangeDialog>
  )
}
