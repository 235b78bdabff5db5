/** `snapshot config`: the limit of a volume, and the settings of the pool. */

import type { SnapshotConfig } from '@ashlar/contract'
import { readCount } from '@ashlar/contract/values'
import { Checkbox, Text, TextInput } from '@mantine/core'
import { call } from '../../api/client.ts'
import { useSnapshotConfig } from '../../api/queries.ts'
import { ChangeDialog } from '../../ui/change-dialog.tsx'
import { DialogButton } from '../../ui/dialogs.tsx'
import { useCheck, useText } from '../../ui/fields.tsx'
import { Loaded } from '../../ui/loaded.tsx'
import { Panel } from '../../ui/panel.tsx'

export function SnapshotSettingsPanel({ volume }: { volume: string }) {
  return (
    <Loaded query={useSnapshotConfig(volume)}>
      {config => {
        const { effectiveHardLimit = 0, effectiveSoftLimit = 0 } = config.volumes[0] ?? {}
        return (
          <Panel
            title="Limits"
            actions={
              <>
                <DialogButton
                  size="xs"
                  variant="default"
                  dialog={<LimitDialog volume={volume} limit={effectiveHardLimit} />}
                >
                  Change the limit
                </DialogButton>
                <DialogButton size="xs" variant="default" dialog={<PoolDialog config={config} />}>
                  Pool settings
                </DialogButton>
              </>
            }
          >
            <Text>
              At most {effectiveHardLimit} snapshots. Above {effectiveSoftLimit}, a new one{' '}
              {config.autoDelete ? 'deletes the oldest' : 'causes a warning'}.
            </Text>
          </Panel>
        )
      }}
    </Loaded>
  )
}

function LimitDialog({ volume, limit }: { volume: string; limit: number }) {
  const hard = useText(String(limit))
  return (
    <ChangeDialog
      title={`Limit the snapshots of ${volume}`}
      submit="Save"
      done="The limit is saved."
      run={() => call('setSnapshotConfig', { body: { volume, hardLimit: readCount(hard.value) } })}
    >
      <TextInput
        label="Hard limit"
        description="At most that of the pool."
        required
        data-autofocus
        {...hard}
      />
    </ChangeDialog>
  )
}

function PoolDialog({ config }: { config: SnapshotConfig }) {
  const hard = useText(String(config.hardLimit))
  const soft = useText(String(config.softLimitPercent))
  const autoDelete = useCheck(config.autoDelete)
  const activate = useCheck(config.activateOnCreate)
  const save = () =>
    call('setSnapshotConfig', {
      body: {
        hardLimit: readCount(hard.value),
        softLimitPercent: readCount(soft.value.replace(/%$/, '')),
        autoDelete: autoDelete.checked,
        activateOnCreate: activate.checked,
      },
    })
  return (
    <ChangeDialog
      title="Snapshot settings of all volumes"
      submit="Save"
      run={save}
      done="The settings are saved."
    >
      <TextInput label="Hard limit" description="Snapshots of each volume." required {...hard} />
      <TextInput
        label="Soft limit"
        description="In percent of the hard limit."
        required
        {...soft}
      />
      <Checkbox label="Delete the oldest snapshot above the soft limit" {...autoDelete} />
      <Checkbox label="Activate new snapshots" {...activate} />
    </ChangeDialog>
  )
}
