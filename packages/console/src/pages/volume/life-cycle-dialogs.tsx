/** Stopping, renaming and deleting a volume. */

import { Checkbox, Text, TextInput } from '@mantine/core'
import { useLocation } from 'wouter'
import { call } from '../../api/client.ts'
import { useSnapshots } from '../../api/queries.ts'
import { count } from '../../format.ts'
import { ChangeDialog } from '../../ui/change-dialog.tsx'
import { useCheck, useText } from '../../ui/fields.tsx'
import { volumePath } from '../../ui/volume-link.tsx'
import { ClientsInUse } from './clients-in-use.tsx'

export function StopDialog({ name }: { name: string }) {
  return (
    <ChangeDialog
      destructive
      title={`Stop ${name}?`}
      submit="Stop volume"
      run={() => call('stopVolume', { name, body: {} })}
      done={`${name} is stopped.`}
    >
      <Text>Every mount of the volume fails with errors until it is started again.</Text>
      <ClientsInUse name={name} />
    </ChangeDialog>
  )
}

export function RenameDialog({ name }: { name: string }) {
  const [, navigate] = useLocation()
  const field = useText(name)
  return (
    <ChangeDialog
      title={`Rename ${name}`}
      submit="Rename"
      run={() => call('renameVolume', { name, body: { name: field.value } })}
      done={renamed => `${name} is now ${renamed.name}.`}
      onDone={renamed => navigate(volumePath(renamed.name), { replace: true })}
    >
      <TextInput
        label="New name"
        data-field="name"
        description="Clients must mount the volume by this name."
        required
        data-autofocus
        {...field}
      />
    </ChangeDialog>
  )
}

export function DeleteDialog({ name }: { name: string }) {
  const [, navigate] = useLocation()
  const snapshots = useSnapshots(name).data?.snapshots.length ?? 0
  const force = useCheck()
  return (
    <ChangeDialog
      destructive
      title={`Delete ${name}?`}
      submit="Delete volume"
      confirmName={name}
      run={() => call('deleteVolume', { name, query: { force: force.checked } })}
      done={`${name} is deleted.`}
      onDone={() => navigate('/volumes')}
    >
      <Text>
        The pool deletes the volume’s definition and options. The files stay in the brick
        directories until you remove them on each server.
      </Text>
      {snapshots > 0 && (
        <Checkbox
          label={`Also delete its ${count(snapshots, 'snapshot')}`}
          data-field="force"
          {...force}
        />
      )}
    </ChangeDialog>
  )
}
