/** `snapshot config`: the limit of a volume, and the settings of the pool. */

import type { SnapshotConfig, SnapshotConfigChange } from '@ashlar/contract'
import { readCount } from '@ashlar/contract/values'
import { Checkbox, Text, TextInput } from '@mantine/core'
import { call } from '../../api/client.ts'
import { useSnapshotConfig } from '../../api/queries.ts'
import { usePreview } from '../../api/use-preview.ts'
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

/** The props of a dialog that saves the settings which `read` makes of `input`. */
function useSettingsChange<Input>(input: Input, read: (input: Input) => SnapshotConfigChange) {
  const preview = usePreview('snapshot settings', input, typed =>
    call('planSnapshotConfig', { body: read(typed) }),
  )
  const run = async () => {
    await preview.requireUnchanged(({ warnings }) => warnings)
    return call('setSnapshotConfig', { body: read(input) })
  }
  return { preview, harm: preview.data?.warnings, run, submit: 'Save' }
}

function LimitDialog({ volume, limit }: { volume: string; limit: number }) {
  const hard = useText(String(limit))
  const change = useSettingsChange({ volume, hard: hard.value }, typed => ({
    volume,
    hardLimit: readCount(typed.hard),
  }))
  return (
    <ChangeDialog title={`Limit the snapshots of ${volume}`} done="The limit is saved." {...change}>
      <TextInput
        label="Hard limit"
        data-field="hardLimit"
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
  const switches = { autoDelete: autoDelete.checked, activateOnCreate: activate.checked }
  const change = useSettingsChange({ hard: hard.value, soft: soft.value, switches }, typed => ({
    hardLimit: readCount(typed.hard),
    softLimitPercent: readCount(typed.soft.replace(/%$/, '')),
    ...typed.switches,
  }))
  return (
    <ChangeDialog
      title="Snapshot settings of all volumes"
      done="The settings are saved."
      {...change}
    >
      <TextInput
        label="Hard limit"
        data-field="hardLimit"
        description="Snapshots of each volume."
        required
        {...hard}
      />
      <TextInput
        label="Soft limit"
        data-field="softLimitPercent"
        description="In percent of the hard limit."
        required
        {...soft}
      />
      <Checkbox label="Delete the oldest snapshot above the soft limit" {...autoDelete} />
      <Checkbox label="Activate new snapshots" {...activate} />
    </ChangeDialog>
  )
}
