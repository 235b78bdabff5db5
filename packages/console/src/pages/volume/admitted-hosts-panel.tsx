/** The hosts that a volume admits without credentials, and the dialog that adds some. */

import { admitsAnyHost, allowedHostsOf } from '@ashlar/contract'
import { Text, TextInput } from '@mantine/core'
import { call } from '../../api/client.ts'
import { useVolumeDefinition } from '../../api/queries.ts'
import { parseHosts } from '../../places.ts'
import { ChangeDialog } from '../../ui/change-dialog.tsx'
import { DialogButton } from '../../ui/dialogs.tsx'
import { useText } from '../../ui/fields.tsx'
import { Panel } from '../../ui/panel.tsx'

export function AdmittedHostsPanel({ name }: { name: string }) {
  const { data: volume } = useVolumeDefinition(name)
  if (volume === undefined || volume.secure === true) return null
  const list = allowedHostsOf(volume)
  const isOpen = admitsAnyHost(list)
  return (
    <Panel
      title="Admitted hosts"
      description="These hosts need no credentials. The volume’s problems list the hosts that it has recently refused."
      actions={
        !isOpen && (
          <DialogButton size="xs" variant="default" dialog={<AdmitDialog name={name} />}>
            Admit hosts
          </DialogButton>
        )
      }
    >
      <Text style={{ overflowWrap: 'anywhere' }}>
        {isOpen
          ? 'Every host that reaches the servers. To name the hosts, set the option auth.allow.'
          : ['The pool’s servers', ...list.split(',')].join(', ')}
      </Text>
    </Panel>
  )
}

function AdmitDialog({ name }: { name: string }) {
  const hosts = useText()
  return (
    <ChangeDialog
      title={`Admit hosts to ${name}`}
      submit="Admit"
      run={() => call('allowHosts', { name, body: { hosts: parseHosts(hosts.value) } })}
      done={`${name} admits the hosts.`}
    >
      <TextInput
        label="Hosts"
        data-field="hosts"
        description="Addresses, subnets or host names, separated by commas. Root on them can use every file."
        placeholder="10.0.0.0/24"
        required
        data-autofocus
        {...hosts}
      />
    </ChangeDialog>
  )
}
