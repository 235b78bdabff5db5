/** glusterd's preview of a change, requested when the operator pauses typing. */

import { useDebouncedValue } from '@mantine/hooks'
import { useQuery } from '@tanstack/react-query'

const TYPING_PAUSE_MS = 250

export interface Preview<T> {
  /** Both are undefined unless they belong to the present input. */
  readonly data: T | undefined
  readonly error: Error | undefined
  /** A reply for the present input is still to come. */
  readonly isPending: boolean
  /** Returns the preview that the operator sees. Throws its error. */
  shown(): T
  /** Repeats the request, and rejects if `essence` now differs from what the operator has seen. */
  requireUnchanged(essence: (preview: T) => unknown): Promise<void>
}

/** `subject` and `input` identify the request. `input` must survive JSON. */
export function usePreview<Input, T>(
  subject: string,
  input: Input,
  request: (input: Input) => Promise<T>,
): Preview<T> {
  const key = JSON.stringify(input)
  const [settled] = useDebouncedValue(key, TYPING_PAUSE_MS)
  const query = useQuery({
    queryKey: ['api', 'preview', subject, settled],
    queryFn: async () => request(JSON.parse(settled) as Input),
    gcTime: 0,
    refetchOnWindowFocus: false,
  })
  const isCurrent = settled === key
  const error = (isCurrent && query.error) || undefined
  const data = isCurrent && error === undefined ? query.data : undefined
  const shown = (): T => {
    if (data === undefined) throw error ?? new Error('Wait for the preview.')
    return data
  }
  return {
    data,
    error,
    isPending: !isCurrent || query.isFetching,
    shown,
    async requireUnchanged(essence) {
      const seen = JSON.stringify(essence(shown()))
      const latest = await query.refetch({ throwOnError: true })
      if (JSON.stringify(essence(latest.data as T)) !== seen)
        throw new Error('The effect of this change is no longer the same. Review it again.')
    },
  }
}
