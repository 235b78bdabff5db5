/**
 * Inodelk xdata: the caller can do without this lock. While a snapshot holds new locks back, the
 * request fails with EAGAIN instead of waiting, so that the caller can release its other locks.
 */
export const LOCK_OPTIONAL = 'ashlar.lock-optional'
