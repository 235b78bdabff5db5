/** The options that apply to the whole pool. */

import { call } from '../../api/client.ts'
import { usePoolOptions } from '../../api/queries.ts'
import { Page } from '../../ui/page.tsx'
import { OptionsPanel } from './options-panel.tsx'

export function PoolOptionsPage() {
  return (
    <Page title="Pool options" subtitle="They apply to all servers. Each volume has its own, too.">
      <OptionsPanel
        values={usePoolOptions()}
        set={option => call('setPoolOption', { body: { options: [option] } })}
        reset={key => call('resetPoolOptions', { query: { key } })}
        isSet={({ key, isDefault }) => !isDefault && !key.endsWith('op-version')}
      />
    </Page>
  )
}
