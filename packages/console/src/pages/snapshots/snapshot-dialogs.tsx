/** Taking, activating, cloning, restoring and deleting a snapshot. */

import type { SnapshotView } from '@ashlar/contract'
import { Code, Text, TextInput } from '@mantine/core'
import { useLocation } from 'wouter'
import { call } from '../../api/client.ts'
import { useSnapshotConfig } from '../../api/queries.ts'
import { formatTime } from '../../format.ts'
import { ChangeDialog } from '../../ui/change-dialog.tsx'
import { ForceCheckbox, useCheck, useText } from '../../ui/fields.tsx'
import { Notice } from '../../ui/notice.tsx'
import { volumePath } from '../../ui/volume-link.tsx'

interface Props {
  readonly snapshot: SnapshotView
}

export function CreateDialog({ volume }: { volume: string }) {
  const name = useText()
  const description = useText()
  const force = useCheck()
  const { autoDelete, volumes: [allowance] = [] } = useSnapshotConfig(volume).data ?? {}
  const deletesOldest =
    autoDelete === true &&
    allowance !== undefined &&
    allowance.count >= Math.max(1, allowance.effectiveSoftLimit)
  const body = {
    name: name.value || volume,
    timestamp: name.value === '',
    description: description.value,
    force: force.checked,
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
        data-field="name"
        description="Default: the volume’s name and the time."
        data-autofocus
        {...name}
      />
      <TextInput label="Description" data-field="description" {...description} />
      <Text>
        On a file system other than XFS and btrfs, a snapshot is a full copy of each brick.
      </Text>
      <ForceCheckbox
        description="Go on although a brick fails, or files would be left out."
        {...force}
      />
      {deletesOldest && (
        <Notice tone="warning">
          The volume is at its soft limit, so this deletes its oldest snapshot.
        </Notice>
      )}
    </ChangeDialog>
  )
}

export function ActivationDialog({ snapshot: { name, volume, active, complete } }: Props) {
  const verb = active ? 'Deactivate' : 'Activate'
  const force = useCheck(!complete)
  return (
    <ChangeDialog
      title={`${verb} ${name}?`}
      submit={verb}
      run={() =>
        active
          ? call('deactivateSnapshot', { snapshot: name })
          : call('activateSnapshot', { snapshot: name, body: { force: force.checked } })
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
      {!active && (
        <ForceCheckbox
          description="Go on although bricks are down or lack the snapshot."
          {...force}
        />
      )}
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
        data-field="name"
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
      <ForceCheckbox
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
