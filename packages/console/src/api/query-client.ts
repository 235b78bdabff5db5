/** The cache of replies. A 401 from any request ends the session and empties it. */

import type { SessionView } from '@ashlar/contract'
import { MutationCache, QueryCache, QueryClient } from '@tanstack/react-query'
import { ApiError } from './client.ts'

export const SESSION_KEY = ['session']
/** True if glusterd, and not the operator, has ended the last session. */
export const SESSION_LOST_KEY = ['session-lost']

export const queryClient = new QueryClient({
  queryCache: new QueryCache({ onError }),
  mutationCache: new MutationCache({ onError }),
  defaultOptions: {
    // Polling is the retry. `always`: glusterd may be reachable while the browser is "offline".
    queries: { retry: false, networkMode: 'always', gcTime: 60_000 },
    mutations: { networkMode: 'always', gcTime: 0 },
  },
})

/** Also drops the replies to the previous caller. */
export function setSession(session: SessionView | null, isLost = false): void {
  queryClient.setQueryData(SESSION_LOST_KEY, isLost)
  queryClient.setQueryData(SESSION_KEY, session)
  queryClient.removeQueries({ queryKey: ['api'] })
}

function onError(error: Error): void {
  if (!(error instanceof ApiError) || error.status !== 401) return
  const session = queryClient.getQueryData(SESSION_KEY)
  if (session === null) return
  // When the page loads, only glusterd knows whether the browser has sent an old cookie.
  setSession(null, session !== undefined || error.original === 'The session has ended')
}
