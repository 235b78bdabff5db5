/** The options of a volume or of the pool, with their descriptions. A volume's are grouped by topic. */

import type { OptionHelp, OptionValueView } from '@ashlar/contract'
import { Group, Text } from '@mantine/core'
import type { UseQueryResult } from '@tanstack/react-query'
import { SearchX } from 'lucide-react'
import { type ReactNode, useState } from 'react'
import { useOptionHelp } from '../../api/queries.ts'
import { count } from '../../format.ts'
import { type Column, DataTable, Stacked } from '../../ui/data-table.tsx'
import { DialogButton } from '../../ui/dialogs.tsx'
import { Empty } from '../../ui/empty.tsx'
import { Loaded } from '../../ui/loaded.tsx'
import { Panel } from '../../ui/panel.tsx'
import { matches, SearchInput } from '../../ui/search-input.tsx'
import { Status } from '../../ui/status.tsx'
import {
  type Option,
  type OptionChanges,
  ResetOptionDialog,
  SetOptionDialog,
} from './option-dialogs.tsx'
import { byTopic } from './topics.ts'

interface OptionsPanelProps extends OptionChanges {
  /** The route that lists and sets the options. */
  readonly values: UseQueryResult<OptionValueView[]>
  readonly isSet: (option: OptionValueView) => boolean
}

export function OptionsPanel({ values, set, reset, isSet }: OptionsPanelProps) {
  const { data: help } = useOptionHelp()
  const [search, setSearch] = useState('')
  const options = described(values.data ?? [], help ?? [], isSet)
  const columns: Column<Option>[] = [
    { title: 'Option', cell: option => <Stacked below={option.description}>{option.key}</Stacked> },
    { title: 'Value', width: '28%', cell: option => <Value option={option} /> },
    {
      cell: option => (
        <Group gap={6} justify="flex-end" wrap="nowrap">
          {option.isSet && (
            <RowButton
              label="Reset"
              option={option}
              dialog={<ResetOptionDialog reset={reset} option={option} />}
            />
          )}
          <RowButton
            label="Edit"
            option={option}
            dialog={<SetOptionDialog set={set} option={option} />}
          />
        </Group>
      ),
    },
  ]
  const table = (rows: readonly Option[]) => (
    <DataTable
      key={search}
      columns={columns}
      rows={rows}
      rowKey={option => option.key}
      empty={<Empty icon={SearchX} title="No option matches" />}
    />
  )
  const grouped = search === '' && options.some(({ translator }) => translator !== undefined)
  return (
    <Panel
      flush
      title="Options"
      actions={<SearchInput label="Search options" value={search} onChange={setSearch} />}
    >
      <Loaded query={values}>
        {() =>
          grouped
            ? byTopic(options).map(topic => (
                <details key={topic.title} open={topic.open}>
                  <Text component="summary" className="panel-row" fw={560}>
                    {topic.title}{' '}
                    <Text span size="xs" c="dimmed">
                      {count(topic.options.length, 'option')}
                    </Text>
                  </Text>
                  {table(topic.options)}
                </details>
              ))
            : table(options.filter(option => matches(search, option.key, option.description)))
        }
      </Loaded>
    </Panel>
  )
}

function described(
  values: readonly OptionValueView[],
  help: readonly OptionHelp[],
  isSet: OptionsPanelProps['isSet'],
): Option[] {
  const descriptions = new Map(help.map(({ key, description }) => [key, description]))
  const rank = (option: Option) => (option.isSet ? 0 : option.description ? 1 : 2)
  // A key that configures two translators is listed twice.
  return [...new Map(values.map(value => [value.key, value])).values()]
    .map(value => ({ ...value, isSet: isSet(value), description: descriptions.get(value.key) }))
    .toSorted((a, b) => rank(a) - rank(b))
}

function Value({ option: { value, isSet, effective } }: { option: Option }) {
  return (
    <Group gap="xs">
      <Text ff="monospace" size="xs" c={value === null ? 'dimmed' : undefined}>
        {value ?? 'not set'}
      </Text>
      {isSet && <Status tone="info">Set</Status>}
      {effective === false && <Status tone="neutral">No effect</Status>}
    </Group>
  )
}

function RowButton(props: { label: string; option: Option; dialog: ReactNode }) {
  const { label, option, dialog } = props
  return (
    <DialogButton size="xs" variant="default" aria-label={`${label} ${option.key}`} dialog={dialog}>
      {label}
    </DialogButton>
  )
}
