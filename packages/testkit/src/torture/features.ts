/**
 * Chooses and enables the features of a volume. Every on/off option of the product is a candidate, so
 * a new option takes part unless `FIXED_OPTIONS` excludes it. Features with commands of their own have a row.
 */

import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { SeededRandom } from '../seeded-random.ts'
import { Backup } from './backup.ts'
import { explain } from './broken-promise.ts'
import { GeoSession } from './geo-session.ts'
import { type Rig, SECONDARY_SERVER } from './rig.ts'
import { Site, VOLUME_TYPES } from './site.ts'

/** Options that keep their default, by the reason. */
const FIXED_OPTIONS: Readonly<Record<string, RegExp>> = {
  'forbids or blocks the writes of the workloads': /^features\.(read-only|worm|barrier)$|-squash$/,
  'gives up a promise that the checks rely on':
    /self-heal-daemon$|ensure-durability|undo-log|lookup-unhashed|strict-locks/,
  'needs certificates or privileged ports on the clients': /\.ssl$|-insecure$/,
}

/** Short timeouts keep the rounds short. WORM commits and seals no file during a run, so a secondary follows every change. */
const SETTINGS = [
  'network.ping-timeout 10',
  'server.tcp-user-timeout 10',
  'server.keepalive-time 5',
  'storage.health-check-interval 5',
  'features.shard-block-size 4MB',
  'features.auto-commit-period 86400',
].join(' ')

const OFF = /^(off|no|false|disable)$/
const ON = /^(on|yes|true|enable)$/

export interface Feature {
  readonly chance: number
  readonly applies?: (site: Site, rig: Rig) => boolean
  /** The command that switches the feature on. glusterd may refuse it. */
  readonly command: (site: Site, rig: Rig) => Promise<unknown>
  /** Further steps, which must succeed. */
  readonly finish?: (site: Site, rig: Rig) => Promise<unknown>
}

const isPrimary = (site: Site, rig: Rig): boolean => site === rig.site

export const FEATURES: Readonly<Record<string, Feature>> = {
  quota: {
    chance: 0.4,
    command: site => site.gluster('volume quota VOL enable'),
    finish: site => site.gluster('volume quota VOL limit-usage / 1GB'),
  },
  bitrot: {
    chance: 0.5,
    command: site => site.gluster('volume bitrot VOL enable'),
    finish: site => site.gluster('volume bitrot VOL signing-time 1'),
  },
  secure: {
    chance: 0.25,
    command: site => site.gluster('volume secure VOL on'),
    async finish(site) {
      site.credentials = join(site.first.disk, 'client.pem')
      writeFileSync(site.credentials, await site.gluster('client create tester VOL'), {
        mode: 0o600,
      })
    },
  },
  glusterfind: {
    chance: 0.4,
    applies: isPrimary,
    command: site => new Backup(site).create(),
    finish: async (site, rig) => (rig.backup = new Backup(site)),
  },
  'geo-replication': {
    chance: 0.3,
    applies: isPrimary,
    async command(site, rig) {
      const { distribute, arbiter, 'disperse-2+1': disperse } = VOLUME_TYPES
      const type = new SeededRandom(rig.options.seed, 'secondary').pick([
        distribute,
        arbiter,
        disperse,
      ])
      const session = new GeoSession(
        site,
        new Site([rig.pool.server(SECONDARY_SERVER)], 'gv1', type),
      )
      await createVolume(session.secondary, rig)
      await enableFeatures(session.secondary, rig)
      await session.pair()
      await session.command('create')
      rig.session = session
    },
    async finish(_, { session }) {
      await session?.command('config change-interval 2')
      await session?.command('start')
    },
  },
}

/**
 * A feature for each on/off option, which sets the opposite of its default. The reference is generated from
 * glusterd's table, and unlike `volume set help` it has exactly the options that take effect.
 */
export function optionFeatures(): Record<string, Feature> {
  const reference = readFileSync(new URL('../../../../docs/options.md', import.meta.url), 'utf8')
  const features: Record<string, Feature> = {}
  for (const [, key = '', value = ''] of reference.matchAll(/^\| `(\S+)` \| `(\w+)` \|/gm)) {
    const isOn = ON.test(value)
    if (!isOn && !OFF.test(value)) continue
    if (Object.values(FIXED_OPTIONS).some(pattern => pattern.test(key))) continue
    features[key] = {
      chance: /^(features|storage)\./.test(key) ? (isOn ? 0.12 : 0.25) : 0.04,
      command: site => site.gluster(`--json volume set VOL ${key} ${isOn ? 'off' : 'on'}`),
    }
  }
  return features
}

const OPTION_REFUSAL = /"code":"(OPTION_\w+|NOT_AVAILABLE)"/

/** A command's refusal names the volume type or an enabled feature. Any other error is a fault. */
function namesConflict(site: Site, error: unknown): boolean {
  const features = [...site.features].map(name =>
    name.replace(/^\w+\./, '').replace(/^worm.*/, 'worm'),
  )
  const words = ['stripe', 'disperse', 'replicate', 'distribute', ...features]
  // The cause is the command's output, without its arguments.
  return new RegExp(`\\b(${words.join('|')})`, 'i').test(explain((error as Error).cause ?? error))
}

export async function enable(site: Site, rig: Rig, name: string, feature: Feature): Promise<void> {
  try {
    await feature.command(site, rig)
  } catch (error) {
    if (!OPTION_REFUSAL.test(explain(error)) && !namesConflict(site, error)) throw error
    rig.options.log(`${site.volume} refuses ${name}: ${explain(error)}`)
    return
  }
  await feature.finish?.(site, rig)
  site.features.add(name)
}

/** Forms the site's pool, and creates and starts its volume. */
export async function createVolume(site: Site, { options }: Rig): Promise<void> {
  await Promise.all(site.servers.map(server => server.boot()))
  for (const { name } of site.servers.slice(1)) await site.gluster(`peer probe ${name}`)
  if (site.servers.length > 1) await site.first.settled(site.servers.length, site.servers.length)
  if (
    options.allows('multiplex') &&
    (options.features?.includes('multiplex') ??
      new SeededRandom(options.seed, `${site.volume} multiplex`).chance(0.4))
  ) {
    await site.gluster('volume set all cluster.brick-multiplex on')
    site.features.add('multiplex')
  }
  await site.gluster(`volume create VOL ${site.type.words} ${site.newSets(site.type.sets)} force`)
  await site.gluster(`volume set VOL ${SETTINGS}`)
  await site.gluster('volume start VOL')
}

/** Each feature has its own random stream, so a new one leaves a seed's other choices unchanged. */
export async function enableFeatures(site: Site, rig: Rig): Promise<void> {
  const { seed, allows, features, log } = rig.options
  const chosen = Object.entries({ ...FEATURES, ...optionFeatures() }).flatMap(([name, feature]) => {
    const random = new SeededRandom(seed, `${site.volume} ${name}`)
    const isChosen =
      (features?.includes(name) ?? random.chance(feature.chance)) &&
      allows(name) &&
      feature.applies?.(site, rig) !== false
    return isChosen ? [{ name, feature, order: random.between(0, 1) }] : []
  })
  for (const { name, feature } of chosen.toSorted((one, other) => one.order - other.order))
    await enable(site, rig, name, feature)
  log(
    `${site.volume} (${site.type.words || 'distribute'}) differs from the defaults in: ${[...site.features].join(' ')}`,
  )
}
