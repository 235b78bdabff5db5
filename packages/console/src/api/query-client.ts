/** The cache of replies. A 401 from any request ends the session and empties it. */

import type { SessionView } from '@ashlar/contract'
import { MutationCache, QueryCache, QueryClient } from '@tanstack/react-query'
import { ApiError } from './client.ts'

export const SESSION_KEY = ['session']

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
export function setSession(session: SessionView | null): void {
  queryClient.setQueryData(SESSION_KEY, session)
  queryClient.removeQueries({ queryKey: ['api'] })
}

function onError(error: Error): void {
  if (error instanceof ApiError && error.status === 401) setSession(null)
}
