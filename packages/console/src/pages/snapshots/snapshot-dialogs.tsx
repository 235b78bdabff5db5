/** Taking, activating, cloning, restoring and deleting a snapshot. */

import type { SnapshotView } from '@ashlar/contract'
import { Checkbox, Code, Text, TextInput } from '@mantine/core'
import { useLocation } from 'wouter'
import { call } from '../../api/client.ts'
import { formatTime } from '../../format.ts'
import { ChangeDialog } from '../../ui/change-dialog.tsx'
import { useCheck, useText } from '../../ui/fields.tsx'
import { volumePath } from '../../ui/volume-link.tsx'

interface Props {
  readonly snapshot: SnapshotView
}

export function CreateDialog({ volume }: { volume: string }) {
  const name = useText()
  const description = useText()
  const body = {
    name: name.value || volume,
    timestamp: name.value === '',
    description: description.value,
    wait: false,
  }
  return (
    <ChangeDialog
      title={`Take a snapshot of ${volume}`}
      submit="Take snapshot"
      run={() => call('createSnapshot', { name: volume, body })}
      done={snapshot => `${snapshot.name} is being created. A failure will be among the events.`}
    >
      <TextInput
        label="Name"
        description="Default: the volume’s name and the time."
        data-autofocus
        {...name}
      />
      <TextInput label="Description" {...description} />
      <Text>
        On a file system other than XFS and btrfs, a snapshot is a full copy of each brick.
      </Text>
    </ChangeDialog>
  )
}

export function ActivationDialog({ snapshot: { name, volume, active, complete } }: Props) {
  const verb = active ? 'Deactivate' : 'Activate'
  return (
    <ChangeDialog
      title={`${verb} ${name}?`}
      submit={verb}
      run={() =>
        active
          ? call('deactivateSnapshot', { snapshot: name })
          : call('activateSnapshot', { snapshot: name, body: { force: !complete } })
      }
      done={`${name} is ${active ? 'no longer ' : ''}active.`}
    >
      <Text>
        While it is active, the volume’s clients can mount it as{' '}
        <Code>
          /snaps/{name}/{volume}
        </Code>
        . With the option <Code>features.uss</Code>, users also find it in <Code>.snaps</Code>.
      </Text>
    </ChangeDialog>
  )
}

export function CloneDialog({ snapshot: { name } }: Props) {
  const [, navigate] = useLocation()
  const clone = useText()
  return (
    <ChangeDialog
      title={`Clone ${name}`}
      submit="Clone"
      run={() => call('cloneSnapshot', { snapshot: name, body: { name: clone.value } })}
      done={volume => `${volume.name} is created, and can be started.`}
      onDone={volume => navigate(volumePath(volume.name))}
    >
      <TextInput
        label="Name of the new volume"
        description="Its bricks are created beside the present ones."
        required
        data-autofocus
        {...clone}
      />
    </ChangeDialog>
  )
}

export function RestoreDialog({ snapshot: { name, volume, created } }: Props) {
  const force = useCheck()
  return (
    <ChangeDialog
      destructive
      title={`Restore ${volume} to ${name}?`}
      submit="Restore"
      confirmName={volume}
      run={() => call('restoreSnapshot', { snapshot: name, query: { force: force.checked } })}
      done={`${volume} is restored, and can be started.`}
    >
      <Text>
        Every change since {formatTime(created)} is discarded. The volume keeps its options and
        snapshots.
      </Text>
      <Checkbox
        label="Force"
        description="Go on although the snapshot lacks files, or the space may not suffice."
        {...force}
      />
    </ChangeDialog>
  )
}

export function DeleteDialog({ snapshot: { name } }: Props) {
  return (
    <ChangeDialog
      destructive
      title={`Delete ${name}?`}
      submit="Delete snapshot"
      run={() => call('deleteSnapshot', { snapshot: name })}
      done={`${name} is deleted.`}
    >
      <Text>Files that only this snapshot has are lost. Its clones are not affected.</Text>
    </ChangeDialog>
  )
}
