/** Requests that change something: each reports its outcome and refreshes the page's data. */

import { notifications } from '@mantine/notifications'
import { useMutation, type UseMutationResult } from '@tanstack/react-query'
import { queryClient } from './query-client.ts'

const SUCCESS_SHOWN_MS = 4000

export interface Change<T> {
  readonly run: () => Promise<T>
  /** The notification after a success. */
  readonly done?: string | ((reply: T) => string)
  readonly onDone?: (reply: T) => void
}

/** The caller shows the error. */
export function useChange<T>({ run, done, onDone }: Change<T>): UseMutationResult<T, Error, void> {
  return useMutation({
    mutationFn: async () => run(),
    onSuccess: reply => {
      const message = typeof done === 'function' ? done(reply) : done
      if (message !== undefined)
        notifications.show({ color: 'teal', message, autoClose: SUCCESS_SHOWN_MS })
      for (const warning of warningsOf(reply))
        notifications.show({ color: 'yellow', message: warning, autoClose: false })
      onDone?.(reply)
    },
    // A failed request may have changed something too.
    onSettled: () => void queryClient.invalidateQueries({ queryKey: ['api'] }),
  })
}

export function notifyFailure(error: Error): void {
  notifications.show({ color: 'red', title: 'Failed', message: error.message, autoClose: false })
}

export function warningsOf(reply: unknown): string[] {
  const { warnings = [], notices = [] } = (reply ?? {}) as Record<string, string[] | undefined>
  return [...warnings, ...notices]
}
