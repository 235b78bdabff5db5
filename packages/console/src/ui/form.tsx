/**
 * A form whose failures name its own controls. A control states the API's field that it fills in
 * the attribute `data-field`.
 */

import { createContext, type MouseEvent, type ReactNode, use, useState } from 'react'
import { ApiError } from '../api/client.ts'
import { type Labels, reworded } from '../api/wording.ts'
import { Notice } from './notice.tsx'

const FormContext = createContext<HTMLFormElement | null>(null)

interface FormProps {
  readonly onSubmit: () => void
  /** Called when any control changes. */
  readonly onEdit?: () => void
  readonly children: ReactNode
}

export function Form({ onSubmit, onEdit, children }: FormProps) {
  const [form, setForm] = useState<HTMLFormElement | null>(null)
  return (
    <form
      ref={setForm}
      onChange={onEdit}
      onSubmit={event => {
        event.preventDefault()
        onSubmit()
      }}
    >
      <FormContext value={form}>{children}</FormContext>
    </form>
  )
}

/** For a submit button. The second click of a double click would confirm the next step unseen. */
export function ignoreSecondClick(event: MouseEvent): void {
  if (event.detail > 1) event.preventDefault()
}

export function Failure({ error }: { error: Error }) {
  const form = use(FormContext)
  return (
    <Notice tone="critical">
      {error instanceof ApiError ? reworded(error.original, labelsOf(form)) : error.message}
    </Notice>
  )
}

function labelsOf(form: HTMLFormElement | null): Labels {
  const controls = form?.querySelectorAll<HTMLInputElement>('[data-field]') ?? []
  return new Map(
    [...controls].flatMap(({ dataset, labels }) => {
      const label = labels?.[0]?.textContent.replace(/\s*\*$/, '')
      return label === undefined ? [] : [[dataset['field'] ?? '', label]]
    }),
  )
}
