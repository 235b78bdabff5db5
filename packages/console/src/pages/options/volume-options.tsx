/** The options of one volume. */

import { call } from '../../api/client.ts'
import { useVolumeDefinition, useVolumeOptions } from '../../api/queries.ts'
import { OptionsPanel } from './options-panel.tsx'

export function VolumeOptions({ name }: { name: string }) {
  // As in GlusterFS, `isDefault` is false for many options that were never set.
  const settings = useVolumeDefinition(name).data?.options ?? []
  return (
    <OptionsPanel
      values={useVolumeOptions(name)}
      set={option => call('setVolumeOptions', { name, body: { options: [option] } })}
      reset={key => call('resetVolumeOption', { name, key })}
      isSet={({ key }) => settings.some(setting => setting.key === key)}
    />
  )
}
