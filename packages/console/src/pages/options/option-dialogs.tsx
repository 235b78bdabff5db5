/** Setting and resetting one option. */

import type { OptionValueView } from '@ashlar/contract'
import { Text, TextInput } from '@mantine/core'
import { send } from '../../api/client.ts'
import { ChangeDialog } from '../../ui/change-dialog.tsx'
import { useText } from '../../ui/fields.tsx'

export interface Option extends OptionValueView {
  readonly isSet: boolean
  readonly description: string | undefined
}

interface OptionDialogProps {
  readonly path: string
  readonly option: Option
}

export function SetOptionDialog({ path, option: { key, value, description } }: OptionDialogProps) {
  const field = useText(value ?? '')
  return (
    <ChangeDialog
      title={key}
      submit="Save"
      run={() => send('PATCH', path, { options: [{ key, value: field.value }] })}
      done={`${key} is set.`}
    >
      {description && <Text>{description}</Text>}
      <TextInput label="Value" required data-autofocus spellCheck={false} {...field} />
    </ChangeDialog>
  )
}

export function ResetOptionDialog({ path, option: { key, value } }: OptionDialogProps) {
  return (
    <ChangeDialog
      title={`Reset ${key}?`}
      submit="Reset"
      run={() => send('DELETE', path)}
      done={`${key} is reset.`}
    >
      <Text>Its default replaces the value “{value}”.</Text>
    </ChangeDialog>
  )
}
