/** A query's data, or a placeholder or the error in its place. */

import { Center, Loader } from '@mantine/core'
import type { UseQueryResult } from '@tanstack/react-query'
import type { ReactNode } from 'react'
import { ApiError } from '../api/client.ts'
import { Notice } from './notice.tsx'

interface LoadedProps<T> {
  readonly query: UseQueryResult<T>
  readonly children: (data: T) => ReactNode
}

export function Loaded<T>({ query: { data, error }, children }: LoadedProps<T>) {
  // While glusterd is unreachable the last data stays, and the layout states its age.
  const unreachable = error instanceof ApiError && error.status === 0
  if (data !== undefined && (error === null || unreachable)) return children(data)
  if (error === null) {
    return (
      <Center p="xl" role="status" aria-label="Loading">
        <Loader size="sm" />
      </Center>
    )
  }
  return (
    <Notice tone="critical" m="md">
      {error.message}
    </Notice>
  )
}
