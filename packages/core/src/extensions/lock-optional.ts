/**
 * Inodelk xdata: the caller can do without this lock. While a snapshot holds new locks back, the
 * request fails with EAGAIN instead of waiting, so that the caller can release its other locks.
 */

import { crossing, extensionKey } from '../base/extension-keys.ts'
export const LOCK_OPTIONAL = extensionKey(
  'lock-optional',
  crossing('any lock that does not wait can fail with EAGAIN'),
)
