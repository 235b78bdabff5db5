/** The options of features/quota (xlators/features/quota/src/quota.c). */

import { defineOptions, type XlatorSelf } from '@ashlar/core'

export const quotaOptions = defineOptions({
  'server-quota': { kind: 'bool', default: 'off', doc: 'Count usage and enforce limits.' },
  'deem-statfs': {
    kind: 'bool',
    default: 'on',
    doc: 'Show the nearest byte limit of a directory as its size in df.',
  },
  'default-soft-limit': {
    kind: 'percent',
    default: '80%',
    doc: 'The soft limit of the directories that have none of their own.',
  },
  'soft-timeout': {
    kind: 'time',
    default: '60',
    min: 0,
    max: 1800,
    doc: 'Below a soft limit, the age in seconds at which a brick waits for new totals.',
  },
  'hard-timeout': {
    kind: 'time',
    default: '5',
    min: 0,
    max: 60,
    doc: 'Above a soft limit, the age in seconds at which a brick waits for new totals.',
  },
  'alert-time': {
    kind: 'time',
    default: '86400',
    min: 0,
    max: 604_800,
    doc: 'Seconds until the event about an exceeded soft limit is repeated.',
  },
})

export type Self = XlatorSelf<typeof quotaOptions>
