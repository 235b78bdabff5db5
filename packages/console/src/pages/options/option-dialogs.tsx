/** Setting and resetting one option. */

import type { OptionSetting, OptionValueView } from '@ashlar/contract'
import { Text, TextInput } from '@mantine/core'
import { ChangeDialog } from '../../ui/change-dialog.tsx'
import { useText } from '../../ui/fields.tsx'

export interface Option extends OptionValueView {
  readonly isSet: boolean
  readonly description: string | undefined
}

export interface OptionChanges {
  readonly set: (option: OptionSetting) => Promise<unknown>
  readonly reset: (key: string) => Promise<unknown>
}

type DialogProps<Change extends keyof OptionChanges> = Pick<OptionChanges, Change> & {
  readonly option: Option
}

export function SetOptionDialog({ set, option: { key, value, description } }: DialogProps<'set'>) {
  const field = useText(value ?? '')
  return (
    <ChangeDialog
      title={key}
      submit="Save"
      run={() => set({ key, value: field.value })}
      done={`${key} is set.`}
    >
      {description && <Text>{description}</Text>}
      <TextInput
        label="Value"
        data-field="value"
        required
        data-autofocus
        spellCheck={false}
        {...field}
      />
    </ChangeDialog>
  )
}

export function ResetOptionDialog({ reset, option: { key, value } }: DialogProps<'reset'>) {
  return (
    <ChangeDialog
      title={`Reset ${key}?`}
      submit="Reset"
      run={() => reset(key)}
      done={`${key} is reset.`}
    >
      <Text>Its default replaces the value “{value}”.</Text>
    </ChangeDialog>
  )
}
