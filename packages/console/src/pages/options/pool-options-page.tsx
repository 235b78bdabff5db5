/** The options that apply to the whole pool. */

import { url } from '../../api/client.ts'
import { Page } from '../../ui/page.tsx'
import { OptionsPanel } from './options-panel.tsx'

export function PoolOptionsPage() {
  return (
    <Page title="Pool options" subtitle="They apply to all servers. Each volume has its own, too.">
      <OptionsPanel
        path="/v1/options"
        resetPath={key => url`/v1/options?key=${key}`}
        isSet={({ key, isDefault }) => !isDefault && !key.endsWith('op-version')}
      />
    </Page>
  )
}
