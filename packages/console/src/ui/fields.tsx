/** Form fields that several dialogs share. */

import { readingWarning, readSize } from '@ashlar/contract/values'
import { Checkbox, Group, NativeSelect, TextInput } from '@mantine/core'
import { type ChangeEvent, useState } from 'react'

interface Field<T> {
  readonly value: T
  readonly onChange: (value: T) => void
}

/** The state of a text field, as its props. */
export function useText(initial = '') {
  const [value, setValue] = useState(initial)
  return {
    value,
    onChange: (event: ChangeEvent<{ value: string }>) => setValue(event.target.value),
  }
}

/** The state of a checkbox, as its props. */
export function useCheck(initial = false) {
  const [checked, setChecked] = useState(initial)
  return {
    checked,
    onChange: (event: ChangeEvent<HTMLInputElement>) => setChecked(event.target.checked),
  }
}

export function ForceCheckbox(props: ReturnType<typeof useCheck> & { description?: string }) {
  return (
    <Checkbox
      label="Force"
      data-field="force"
      description="Accept bricks on the root file system, or several of one set on one server."
      {...props}
    />
  )
}

const UNITS = ['MiB', 'GiB', 'TiB'] as const

export interface Size {
  readonly amount: string
  readonly unit: (typeof UNITS)[number]
}

/** A typed unit overrides the selected one. Throws unless it is a size above 0. */
export function sizeBytes({ amount, unit }: Size): number {
  const bytes = readSize(amount, unit)
  if (bytes === 0) throw new Error('The size must be more than 0.')
  return bytes
}

/** In the largest unit that keeps the amount whole. */
export function sizeOf(bytes: number): Size {
  const amounts = UNITS.map((unit, n) => ({ amount: bytes / 1024 ** (n + 2), unit }))
  const whole = amounts.findLast(({ amount }) => Number.isInteger(amount))
  return whole ? { ...whole, amount: String(whole.amount) } : { amount: `${bytes} B`, unit: 'MiB' }
}

/** A text field, because a browser's number field drops the comma of `1,5`. */
export function SizeInput({ label, value, onChange }: { label: string } & Field<Size>) {
  return (
    <Group gap="xs" align="flex-end" wrap="nowrap">
      <TextInput
        label={label}
        required
        data-autofocus
        flex={1}
        description={readingWarning(
          /[a-z]/i.test(value.amount) ? value.amount : value.amount + value.unit,
        )}
        value={value.amount}
        onChange={event => onChange({ ...value, amount: event.target.value })}
      />
      <NativeSelect
        aria-label="Unit"
        w={90}
        data={UNITS}
        disabled={/[a-z]/i.test(value.amount)}
        value={value.unit}
        onChange={event => onChange({ ...value, unit: event.target.value as Size['unit'] })}
      />
    </Group>
  )
}
