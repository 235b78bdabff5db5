/** The keys of `volume geo-replication … config`. */

import { ManagementError, readDate, readingWarning, ValueError } from '@ashlar/contract'
import { parseBoolean, parseSize } from '@ashlar/core'
import type { Session } from '../../model/definition/geo-replication.ts'
import { readOption, storedCount, storedSeconds, storedSize } from '../../model/options/typed.ts'

interface Key<T> {
  readonly default: string
  /** Undefined for an invalid value. */
  readonly parse: (text: string) => T | undefined
  readonly expected: string
  /** Rewrites a typed value for `parse`. */
  readonly store?: (typed: string) => string
}

const flag = (initial: string): Key<boolean> => ({
  default: initial,
  parse: parseBoolean,
  expected: 'true or false',
})

const count = (initial: number, min: number, max: number, store = storedCount): Key<number> => ({
  store,
  default: String(initial),
  parse: text => (/^\d+$/.test(text) && +text >= min && +text <= max ? +text : undefined),
  expected: `a number from ${min} to ${max}`,
})

/** A lower limit would starve the heartbeat. */
const BYTES_PER_SECOND_MIN = 16 * 1024

/** In 1973. A smaller number is rather a year or a time of day than seconds since 1970. */
const CHECKPOINT_SECONDS_MIN = 100_000_000

const KEYS = {
  'bandwidth-limit': {
    default: '0',
    store: storedSize,
    parse: text => {
      const bytes = parseSize(text)
      return bytes === 0 || (bytes ?? 0) >= BYTES_PER_SECOND_MIN ? bytes : undefined
    },
    expected: 'bytes a second, such as 10MB, at least 16KB, or 0 for no limit',
  } satisfies Key<number>,
  'change-interval': count(5, 1, 3600, storedSeconds),
  compression: flag('true'),
  'ignore-deletes': flag('false'),
  'lag-warning': count(900, 1, 31_536_000, storedSeconds),
  snapshots: flag('false'),
  'sync-acls': flag('true'),
  'sync-jobs': count(3, 1, 32),
  'sync-xattrs': flag('true'),
}

/** GlusterFS's keys for ssh, rsync, its logs and its meta volume. Scripts set them, so they are accepted. */
const NO_EFFECT: ReadonlySet<string> = new Set(
  `access-mount changelog-batch-size changelog-log-file changelog-log-level checkpoint-time
  gfid-conflict-resolution gluster-command-dir gluster-log-file gluster-log-level gluster-params
  isolated-secondaries log-file log-level log-rsync-performance max-rsync-retries meta-volume-mnt
  replica-failover-interval rsync-command rsync-opt-existing rsync-opt-ignore-missing-args
  rsync-options rsync-ssh-options secondary-access-mount secondary-gluster-command-dir
  secondary-gluster-log-file secondary-gluster-log-level secondary-log-file secondary-log-level
  secondary-timeout special-sync-mode ssh-command ssh-options ssh-port sync-method tar-command
  use-meta-volume volume-id`.split(/\s+/),
)

type KeyName = keyof typeof KEYS

export function settingOf<K extends KeyName>({ config }: Session, name: K) {
  const key = KEYS[name]
  type Value = NonNullable<ReturnType<(typeof KEYS)[K]['parse']>>
  return (key.parse(config[name] ?? '') ?? key.parse(key.default)) as Value
}

export function configOf({ config, checkpoint }: Session): Record<string, string> {
  const defaults = Object.entries(KEYS).map(([name, key]) => [name, key.default] as const)
  return { ...Object.fromEntries(defaults), ...config, checkpoint: String(checkpoint?.time ?? 0) }
}

/** Throws for an unknown key or an invalid value. */
export function withSetting(session: Session, name: string, typed: string | null): Session {
  const key: Key<unknown> | undefined = Object.hasOwn(KEYS, name)
    ? KEYS[name as KeyName]
    : undefined
  if (key === undefined && !NO_EFFECT.has(name))
    throw new ManagementError('OPTION_UNKNOWN', `Invalid option ${name}`)
  const value = typed === null ? null : readOption(name, () => key?.store?.(typed) ?? typed)
  if (value !== null && key !== undefined && key.parse(value) === undefined)
    throw new ManagementError(
      'OPTION_INVALID',
      `Invalid value ${value} for ${name}: use ${key.expected}`,
    )
  const others = Object.entries(session.config).filter(([each]) => each !== name)
  return {
    ...session,
    config: Object.fromEntries(value === null ? others : [...others, [name, value]]),
  }
}

export function noticesFor(name: string, typed: string | null): string[] {
  if (NO_EFFECT.has(name)) return [`${name} is stored, but has no effect in Ashlar`]
  return [readingWarning(typed ?? '') ?? []].flat()
}

/** In seconds since 1970. Throws OPTION_INVALID. */
export function checkpointTime(typed: string): number {
  return readOption('checkpoint', () => {
    const seconds = readDate(typed)
    if (seconds >= CHECKPOINT_SECONDS_MIN) return seconds
    throw new ValueError(`'${typed}' is ambiguous: use "now" or "Y-m-d H:M:S"`)
  })
}
