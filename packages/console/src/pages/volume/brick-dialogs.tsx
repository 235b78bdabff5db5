/** Moving, replacing, resetting and draining a brick. */

import type { InventoryBrick, InventoryVolume } from '@ashlar/contract'
import { Checkbox, List, Text, TextInput } from '@mantine/core'
import { call } from '../../api/client.ts'
import { parsePlace } from '../../places.ts'
import { ChangeDialog } from '../../ui/change-dialog.tsx'
import { ForceCheckbox, useCheck, useText } from '../../ui/fields.tsx'

export function MoveBrickDialog({ brick }: { brick: InventoryBrick }) {
  const replacement = useText()
  const force = useCheck()
  return (
    <ChangeDialog
      title="Move a brick"
      submit="Start copying"
      run={() =>
        call('moveBrick', {
          name: brick.volume,
          body: {
            step: 'start',
            brick: parsePlace(brick.name),
            replacement: parsePlace(replacement.value),
            force: force.checked,
          },
        })
      }
      done="The job has started. Commit it when it has completed."
    >
      <Text>A job copies {brick.name}, which stays in use until you commit the job.</Text>
      <NewBrickInput {...replacement} />
      <ForceCheckbox
        description="Accept a mount point, the root file system, or that snapshots lose files."
        {...force}
      />
    </ChangeDialog>
  )
}

export function ReplaceBrickDialog({ brick }: { brick: InventoryBrick }) {
  const replacement = useText()
  const loss = useCheck()
  return (
    <ChangeDialog
      destructive
      title="Replace a brick?"
      submit="Replace"
      run={() =>
        call('replaceBrick', {
          name: brick.volume,
          body: {
            brick: parsePlace(brick.name),
            replacement: parsePlace(replacement.value),
            acceptDataLoss: loss.checked,
          },
        })
      }
      done="The brick is replaced, and is being healed."
    >
      <Text>
        {brick.name} leaves the volume immediately. Its set has less redundancy until self-heal has
        filled the new brick.
      </Text>
      <NewBrickInput {...replacement} />
      <LossCheckbox {...loss} />
    </ChangeDialog>
  )
}

/** The two steps of `reset-brick`: a running brick is stopped, and a stopped one gets its new disk. */
export function ResetBrickDialog({ brick }: { brick: InventoryBrick }) {
  const step = brick.state === 'online' ? 'start' : 'commit'
  const loss = useCheck()
  const force = useCheck()
  const place = parsePlace(brick.name)
  const body = { step, brick: place, force: force.checked, acceptDataLoss: loss.checked } as const
  const run = () => call('resetBrick', { name: brick.volume, body })
  return step === 'start' ? (
    <ChangeDialog
      destructive
      title="Stop a brick for a new disk?"
      submit="Stop the brick"
      run={run}
      done="The brick is stopped."
    >
      <Text>
        {brick.name} stops, and its set has less redundancy. Mount the new disk at the same path,
        and then choose this action again.
      </Text>
      <LossCheckbox {...loss} />
    </ChangeDialog>
  ) : (
    <ChangeDialog
      destructive
      title="Use a new disk at the same path?"
      submit="Reset and heal"
      run={run}
      done="The brick is reset, and is being healed."
    >
      <Text>Mount the new, empty disk of {brick.name} first. Self-heal then fills it.</Text>
      <ForceCheckbox
        description="Go on even if the directory is not empty, or no disk is mounted there."
        {...force}
      />
    </ChangeDialog>
  )
}

/** Drains the child of distribute that holds `brick`: its set, or all sets of its stripe. */
export function DrainDialog({ volume, brick }: { volume: InventoryVolume; brick: InventoryBrick }) {
  const subvolume = volume.sets[brick.set]?.subvolume
  const names = volume.sets
    .filter(set => set.subvolume === subvolume)
    .flatMap(set => set.bricks.map(({ name }) => name))
  return (
    <ChangeDialog
      destructive
      title="Drain bricks for removal?"
      submit="Start draining"
      run={() =>
        call('removeBricks', {
          name: volume.name,
          body: {
            step: 'start',
            bricks: names.map(parsePlace),
          },
        })
      }
      done="The job has started. Commit it when it has completed."
    >
      <Text>A job moves the files off these bricks. They leave the volume when you commit it.</Text>
      <List>
        {names.map(name => (
          <List.Item key={name}>{name}</List.Item>
        ))}
      </List>
    </ChangeDialog>
  )
}

function LossCheckbox(field: ReturnType<typeof useCheck>) {
  return (
    <Checkbox
      label="Accept data loss"
      data-field="acceptDataLoss"
      description="Go on even if this brick has data that the rest of its set lacks."
      {...field}
    />
  )
}

function NewBrickInput(field: ReturnType<typeof useText>) {
  return <TextInput label="New brick" placeholder="HOST:/PATH" required data-autofocus {...field} />
}
