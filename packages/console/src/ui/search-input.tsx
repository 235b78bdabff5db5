/** The search field above a table. */

import { TextInput } from '@mantine/core'
import { Search } from 'lucide-react'

interface SearchInputProps {
  readonly label: string
  readonly value: string
  readonly onChange: (value: string) => void
}

export function SearchInput({ label, value, onChange }: SearchInputProps) {
  return (
    <TextInput
      type="search"
      w={260}
      maxLength={256}
      aria-label={label}
      placeholder={label}
      leftSection={<Search size={15} />}
      value={value}
      onChange={event => onChange(event.target.value)}
    />
  )
}

/** True if one of `texts` contains `search`, in any case. */
export function matches(search: string, ...texts: readonly (string | undefined)[]): boolean {
  const wanted = search.trim().toLowerCase()
  return texts.some(text => text?.toLowerCase().includes(wanted))
}
