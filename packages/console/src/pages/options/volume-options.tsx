/** The options of one volume. */

import { url } from '../../api/client.ts'
import { useVolumeDefinition } from '../../api/queries.ts'
import { OptionsPanel } from './options-panel.tsx'

export function VolumeOptions({ name }: { name: string }) {
  // As in GlusterFS, `isDefault` is false for many options that were never set.
  const settings = useVolumeDefinition(name).data?.options ?? []
  return (
    <OptionsPanel
      path={url`/v1/volumes/${name}/options`}
      resetPath={key => url`/v1/volumes/${name}/options/${key}`}
      isSet={({ key }) => settings.some(setting => setting.key === key)}
    />
  )
}
