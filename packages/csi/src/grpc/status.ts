/** CsiError: a failure with its gRPC status. Kubernetes shows the message in an event. */

import type { status } from '@grpc/grpc-js'

export type StatusName = keyof typeof status

export class CsiError extends Error {
  override name = 'CsiError'
  readonly status: StatusName

  constructor(name: StatusName, message: string) {
    super(message)
    this.status = name
  }
}

const BY_ERRNO: Readonly<Record<string, StatusName>> = {
  ENOTCONN: 'UNAVAILABLE',
  ETIMEDOUT: 'UNAVAILABLE',
  EROFS: 'UNAVAILABLE',
  EACCES: 'PERMISSION_DENIED',
  EPERM: 'PERMISSION_DENIED',
  ENOSPC: 'RESOURCE_EXHAUSTED',
  EDQUOT: 'RESOURCE_EXHAUSTED',
}

export function statusOf(error: unknown): StatusName {
  return error instanceof CsiError ? error.status : (BY_ERRNO[codeOf(error)] ?? 'INTERNAL')
}

export function codeOf(error: unknown): string {
  return (error as NodeJS.ErrnoException).code ?? ''
}

/** A rejection handler that turns these errnos into undefined. */
export function tolerate(...codes: readonly string[]): (error: unknown) => undefined {
  return error => {
    if (!codes.includes(codeOf(error))) throw error
  }
}

export function invalid(message: string): CsiError {
  return new CsiError('INVALID_ARGUMENT', message)
}

/** A caller's text, for a message. */
export function quoted(text: string): string {
  return JSON.stringify(text)
}
