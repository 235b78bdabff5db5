/** The creation of a session, its settings, and the failback through one. */

import type { GeoSession } from '@ashlar/contract'
import { Checkbox, SimpleGrid, Text, TextInput } from '@mantine/core'
import { useState } from 'react'
import { call } from '../../api/client.ts'
import { ChangeDialog } from '../../ui/change-dialog.tsx'
import { ForceCheckbox, useCheck } from '../../ui/fields.tsx'

const VALUES = [
  ['bandwidth-limit', 'Bandwidth limit', 'Each second, such as 10MB; 0 for none'],
  ['sync-jobs', 'Parallel files', 'From 1 to 32'],
  ['change-interval', 'Interval between rounds', 'Seconds, or such as 2min'],
  ['lag-warning', 'Warn at a lag of', 'Seconds, or such as 1h'],
] as const
const SWITCHES = [
  ['compression', 'Compress the traffic'],
  ['sync-acls', 'Copy ACLs'],
  ['sync-xattrs', 'Copy xattrs'],
  ['ignore-deletes', 'Keep deleted files on the secondary'],
  ['snapshots', 'Send snapshots instead of the live volume'],
] as const
const ON = /^(1|on|yes|true|enable)$/i

export function CreateDialog({ session: { volume: name, secondary } }: { session: GeoSession }) {
  const force = useCheck()
  const body = { action: 'create', force: force.checked } as const
  return (
    <ChangeDialog
      destructive={force.checked}
      title={`Create the session to ${secondary}?`}
      submit="Create"
      run={() => call('commandGeoSession', { name, secondary, body })}
      done="The session is created, and can be started."
    >
      <Text>
        {secondary} becomes a read-only copy of {name}.
      </Text>
      <ForceCheckbox
        description={`Go on if the secondary has files or another primary. Files that ${name} lacks are deleted there.`}
        {...force}
      />
    </ChangeDialog>
  )
}

export function SettingsDialog({
  session: { volume: name, secondary, config },
}: {
  session: GeoSession
}) {
  const [edits, setEdits] = useState<Record<string, string>>({})
  const values = { ...config, ...edits }
  const save = async () => {
    const warnings: string[] = []
    const saved: string[] = []
    for (const [key, text] of Object.entries(edits)) {
      const body = { key, value: text.trim() || null }
      const reply = await call('configureGeoSession', { name, secondary, body }).catch(
        (error: Error) => {
          throw saved.length === 0
            ? error
            : new Error(`${error.message}\nAlready saved: ${saved.join(', ')}.`)
        },
      )
      warnings.push(...(reply.warnings ?? []))
      saved.push(key)
    }
    return { warnings }
  }
  return (
    <ChangeDialog
      title={`Settings of the session to ${secondary}`}
      submit="Save"
      run={save}
      done="The settings are saved."
    >
      <SimpleGrid cols={{ base: 1, xs: 2 }}>
        {VALUES.map(([key, label, description]) => (
          <TextInput
            key={key}
            label={label}
            description={description}
            placeholder="Default"
            value={values[key]}
            onChange={event => setEdits({ ...edits, [key]: event.target.value })}
          />
        ))}
      </SimpleGrid>
      {SWITCHES.map(([key, label]) => (
        <Checkbox
          key={key}
          label={label}
          checked={ON.test(values[key] ?? '')}
          onChange={event => setEdits({ ...edits, [key]: String(event.target.checked) })}
        />
      ))}
    </ChangeDialog>
  )
}

export function FailbackDialog({ session: { volume: name, secondary } }: { session: GeoSession }) {
  const force = useCheck()
  const body = { action: 'failback', force: force.checked } as const
  return (
    <ChangeDialog
      destructive
      title={`Fail back to ${secondary}?`}
      submit="Overwrite the old primary"
      confirmName={secondary}
      run={() => call('commandGeoSession', { name, secondary, body })}
      done="The failback has started. Jobs shows its progress."
    >
      <Text>
        {secondary} becomes read-only, and is overwritten by {name}. A snapshot there keeps the
        changes that never reached {name}.
      </Text>
      <ForceCheckbox
        description="Go on if the checks or the snapshot fail. Those changes can then be lost."
        {...force}
      />
    </ChangeDialog>
  )
}
