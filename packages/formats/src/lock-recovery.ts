/**
 * The keys by which a client's open files and POSIX locks outlive its connection.
 * The README of xlators/src/cluster/shared/posix-locks has the design.
 */

import { crossing, extensionKey, OF_OWN_LOCKS } from '@ashlar/core'

/** In SETVOLUME: a secret that all connections of the client share. */
export const CLIENT_TOKEN = 'ashlar-client-token'
/** In the reply to a SETVOLUME with a token: for how many seconds the brick keeps the client's state. */
export const KEEPS_STATE = 'ashlar-keeps-state'
/** The only key of a further SETVOLUME, with a `ClientNotice`. */
export const CLIENT_NOTICE = 'ashlar-client-notice'
/** The only key of a further SETVOLUME: the token and the id of a connection that the brick must end, with a space between them. */
export const ABANDONED_CONNECTION = 'ashlar-abandoned-connection'

export const ClientNotice = {
  /** The client has reopened its files and reclaimed its locks. */
  RECOVERED: 1,
  /** It closes the connection, and will make another. */
  RETURNING: 2,
  /** It closes the connection for good. */
  LEAVING: 3,
} as const
export type ClientNotice = (typeof ClientNotice)[keyof typeof ClientNotice]

export function isClientToken(text: string): boolean {
  return /^[0-9a-f]{32}$/.test(text)
}

/** On an open: the client has created the file through the fd that it opens again. */
export const REOPENS_CREATED = extensionKey(
  'reopens-created',
  crossing('each brick checks the creator of its own piece'),
)

/**
 * On a request for a lock: names the owner in the same way on all bricks. On a refusal: the name of the
 * lock's holder, if it has given one.
 */
export const LOCK_CLAIMANT = extensionKey('lock-claimant', OF_OWN_LOCKS)
/** On a request: the set has granted the lock earlier. */
export const LOCK_RECLAIM = extensionKey('lock-reclaim', OF_OWN_LOCKS)
/** On the reply to a reclaim: the brick has granted no conflicting lock while the client was away. */
export const LOCK_UNBROKEN = extensionKey('lock-unbroken', OF_OWN_LOCKS)
/** The value of `LOCK_UNBROKEN`. A client of 0.5.0 with `strict-locks` needs it for a shared lock. */
export const UNBROKEN_BY_QUERIES = 2
/**
 * On a refusal: the brick has just started, and waits for earlier holders. On a migrator's unlock with
 * `LOCK_FREEZE`, which changes nothing: the brick replies when that wait has ended.
 */
export const LOCK_GRACE = extensionKey('lock-grace', OF_OWN_LOCKS)
/** On GETLK: the owner's blocked requests for this range fail with ECANCELED. */
export const LOCK_CANCEL = extensionKey('lock-cancel', OF_OWN_LOCKS)
