/** glusterd's preview of a draft, requested when the operator pauses typing. */

import type { VolumePlan } from '@ashlar/contract'
import { useDebouncedValue } from '@mantine/hooks'
import { keepPreviousData, useQuery } from '@tanstack/react-query'
import { call } from '../../api/client.ts'
import { type Draft, isComplete, planRequest } from './draft.ts'

const TYPING_PAUSE_MS = 250

export interface Preview {
  readonly plan: VolumePlan | undefined
  readonly error: Error | undefined
  /** The plan belongs to the draft as it is now. */
  readonly current: boolean
}

export function usePlan(draft: Draft): Preview {
  const [settled] = useDebouncedValue(draft, TYPING_PAUSE_MS)
  const enabled = isComplete(settled)
  const { data, error, isFetching } = useQuery({
    queryKey: ['api', 'plan', planKey(settled)],
    queryFn: async () => call('planVolume', { body: planRequest(settled) }),
    enabled,
    placeholderData: keepPreviousData,
    // The bricks must not change under the eyes of an operator who returns to confirm them.
    refetchOnWindowFocus: false,
    refetchOnReconnect: false,
  })
  const plan = enabled && error === null ? data : undefined
  const current = plan !== undefined && planKey(settled) === planKey(draft) && !isFetching
  return { plan, error: error ?? undefined, current }
}

/** The review's fields do not affect the plan. A new request would disable its button just before the click. */
function planKey(draft: Draft): string {
  const review = { start: undefined, protect: undefined, secure: undefined, hosts: undefined }
  return JSON.stringify({ ...draft, ...review, force: undefined })
}
