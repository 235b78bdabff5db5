/** The option that replicate and disperse share for failover. */

export const failoverOptions = {
  'absent-brick-timeout': {
    kind: 'time',
    default: '600',
    min: 0,
    max: 86_400,
    doc: 'Seconds after the loss of a brick during which calls that need its data wait for it.',
    details: 'Afterwards they fail with EIO or ENOTCONN. 0: they fail immediately.',
  },
} as const
