/** The session: login, logout, and the caller's role. */

import type { SessionView } from '@ashlar/contract'
import { useQuery, type UseQueryResult } from '@tanstack/react-query'
import { createContext, use } from 'react'
import { send } from './client.ts'
import { SESSION_KEY, setSession } from './query-client.ts'

export const SessionContext = createContext<SessionView | null>(null)

/** Only decides which controls are shown: glusterd checks the role of each request. */
export function useIsAdmin(): boolean {
  return use(SessionContext)?.role === 'admin'
}

/** The data is null without a session. */
export function useSession(): UseQueryResult<SessionView | null> {
  return useQuery({
    queryKey: SESSION_KEY,
    queryFn: () => send<SessionView | null>('GET', '/v1/session'),
    staleTime: Infinity,
  })
}

export async function logIn(token: string): Promise<void> {
  setSession(await send<SessionView>('POST', '/v1/login', { token: token.trim() }))
}

export async function logOut(): Promise<void> {
  await send('POST', '/v1/logout')
  setSession(null)
}
