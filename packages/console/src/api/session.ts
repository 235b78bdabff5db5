/** The session: login, logout, and the caller's role. */

import type { SessionView } from '@ashlar/contract'
import { skipToken, useQuery, type UseQueryResult } from '@tanstack/react-query'
import { createContext, use } from 'react'
import { call } from './client.ts'
import { SESSION_KEY, SESSION_LOST_KEY, setSession } from './query-client.ts'

export const SessionContext = createContext<SessionView | null>(null)

/** Only decides which controls are shown: glusterd checks the role of each request. */
export function useIsAdmin(): boolean {
  return use(SessionContext)?.role === 'admin'
}

/** The data is null without a session. */
export function useSession(): UseQueryResult<SessionView | null> {
  return useQuery({
    queryKey: SESSION_KEY,
    queryFn: (): Promise<SessionView | null> => call('getSession'),
    staleTime: Infinity,
  })
}

export function useIsSessionLost(): boolean {
  return useQuery<boolean>({ queryKey: SESSION_LOST_KEY, queryFn: skipToken }).data === true
}

export async function logIn(token: string): Promise<void> {
  setSession(await call('login', { body: { token: token.trim() } }))
}

export async function logOut(): Promise<void> {
  await call('logout')
  setSession(null)
}
