/** The sessions that GlusterFS has left in a volume's `info` file. Ashlar lists them, and runs none. */

import type { Volume } from '../../model/volume/volume.ts'

const KEY = /^(secondary|slave)\d+$/
/** `NODE-UUID:ssh://[USER@]HOST::VOLUME:VOLUME-UUID`. */
const VALUE = /^[^:]+:ssh:\/\/(?:([^@]+)@)?(.+::[\w-]+)(?::(.*))?$/
/** They make GlusterFS's bricks record changes. */
const OPTIONS = [
  'changelog.changelog',
  'geo-replication.indexing',
  'geo-replication.ignore-pid-check',
]

export interface ForeignSession {
  readonly secondary: string
  readonly secondaryId: string
  readonly user: string
}

function sessionIn([key, value]: readonly [string, string]): ForeignSession | undefined {
  const [, user = 'root', secondary, secondaryId = ''] = (KEY.test(key) && VALUE.exec(value)) || []
  return secondary === undefined ? undefined : { secondary, secondaryId, user }
}

export function foreignSessions({ extra }: Volume): ForeignSession[] {
  return extra.flatMap(line => sessionIn(line) ?? [])
}

/** GlusterFS reads the lines by their numbers, which must have no gap. Its options go with the last. */
export function withoutForeign(
  volume: Volume,
  matches: (session: ForeignSession) => boolean,
): Volume {
  const sessions = volume.extra.filter(line => sessionIn(line) !== undefined)
  const kept = sessions.filter(line => !matches(sessionIn(line) as ForeignSession))
  if (kept.length === sessions.length) return volume
  const extra = [
    ...volume.extra.filter(line => !sessions.includes(line)),
    ...kept.map(([key, value], at): [string, string] => [key.replace(/\d+$/, `${at + 1}`), value]),
  ]
  const options = [...volume.options].filter(([key]) => kept.length > 0 || !OPTIONS.includes(key))
  return { ...volume, extra, options: new Map(options), version: volume.version + 1 }
}
