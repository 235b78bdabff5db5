/** Requests that change something: each reports its outcome and refreshes the page's data. */

import { notifications } from '@mantine/notifications'
import { useMutation } from '@tanstack/react-query'
import { type RefObject, useEffect, useRef } from 'react'
import { queryClient } from './query-client.ts'

const SUCCESS_SHOWN_MS = 4000

export interface Change<T> {
  readonly run: () => Promise<T>
  /** The notification after a success. */
  readonly done?: string | ((reply: T) => string)
  readonly onDone?: (reply: T) => void
}

export interface RunningChange {
  /** Does nothing while the change runs. */
  readonly start: () => void
  readonly isPending: boolean
  readonly error: Error | null
  /** Forgets the error. */
  readonly dismiss: () => void
}

/** The caller shows the error. If the caller is no longer on the page, a notification does. */
export function useChange<T>({ run, done, onDone }: Change<T>): RunningChange {
  // `isPending` changes only with the next render, which a second click can precede.
  const isRunning = useRef(false)
  const isShown = useIsShown()
  const { mutate, reset, isPending, error } = useMutation({
    mutationFn: async () => run(),
    onSuccess: reply => {
      const message = typeof done === 'function' ? done(reply) : done
      if (message !== undefined)
        notifications.show({ color: 'teal', message, autoClose: SUCCESS_SHOWN_MS })
      for (const warning of warningsOf(reply))
        notifications.show({ color: 'yellow', message: warning, autoClose: false })
      onDone?.(reply)
    },
    onError: failure => {
      if (!isShown.current) notifyFailure(failure)
    },
    onSettled: () => {
      isRunning.current = false
      // A failed request may have changed something too.
      void queryClient.invalidateQueries({ queryKey: ['api'] })
    },
  })
  return {
    start: () => {
      if (isRunning.current) return
      isRunning.current = true
      mutate()
    },
    isPending,
    error,
    dismiss: () => {
      if (error !== null) reset()
    },
  }
}

/** Whether the component is still mounted, for the callbacks of a request. */
export function useIsShown(): RefObject<boolean> {
  const isShown = useRef(true)
  useEffect(() => {
    isShown.current = true
    return () => {
      isShown.current = false
    }
  }, [])
  return isShown
}

export function notifyFailure(error: Error): void {
  notifications.show({ color: 'red', title: 'Failed', message: error.message, autoClose: false })
}

export function warningsOf(reply: unknown): string[] {
  const { warnings = [], notices = [] } = (reply ?? {}) as Record<string, string[] | undefined>
  return [...warnings, ...notices]
}
