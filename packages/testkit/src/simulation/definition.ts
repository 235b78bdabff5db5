/** The definition that glusterd would store for a plan, and the options that only a simulation sets. */

import type { AnyXlatorDefinition, Env } from '@ashlar/core'
import { type Brick, newVolume, type Volume, withRootLimit } from '@ashlar/glusterd/volumes'
import { xlators } from '@ashlar/host'
import type { Plan } from './plan.ts'

/** Every brick has a host of its own, so no portmap is needed. */
export const PORT = 49_152
/** The one self-heal daemon takes all bricks for those of its server. */
const SERVER = '5e77e700-0000-4000-8000-000000000001'
/** Never reached: quota counts, but refuses nothing. */
export const QUOTA_BYTES = 2 ** 40

export function brickOn(host: string, id: string): Brick {
  const path = `/${host}/data`
  return {
    ...{ id, hostname: host, peer: host, path, realPath: path, mountDirectory: '/data' },
    ...{ port: 0, rdmaPort: 0, decommissioned: false, fsid: '1', extra: [] },
  }
}

export function defineVolume(name: string, plan: Plan, bricks: Brick[], env: Env): Volume {
  const { setSize, disperse, stripe, blockBytes } = plan
  const request = {
    name,
    bricks: [],
    ...(disperse && { disperse: setSize, redundancy: disperse.redundancy }),
    ...(!disperse && setSize > 1 && { replica: setSize }),
    ...(plan.arbiter && { arbiter: 1 }),
    ...(stripe && { stripe: stripe.count }),
  }
  const volume = withOptions(newVolume(request, bricks, env), {
    ...(disperse?.undoLog === 'on' && { 'disperse.undo-log': 'on' }),
    ...(stripe && {
      'cluster.stripe-block-size': String(blockBytes / 2),
      'cluster.stripe-coalesce': stripe.coalesce ? 'on' : 'off',
    }),
    ...('quorum-type' in plan.options && { 'cluster.quorum-type': plan.options['quorum-type'] }),
    ...plan.volumeOptions,
  })
  return plan.quota ? withRootLimit(volume, QUOTA_BYTES) : volume
}

export function withOptions(volume: Volume, options: Readonly<Record<string, string>>): Volume {
  return { ...volume, options: new Map([...volume.options, ...Object.entries(options)]) }
}

/** As `--xlator-option` takes them. */
export function xlatorOptionsOf(plan: Plan): string[] {
  const { timeouts } = plan
  const options = { 'node-uuid': SERVER, ...plan.options }
  const on = (pattern: string, settings: Readonly<Record<string, string>>): string[] =>
    Object.entries(settings).map(([key, value]) => `${pattern}.${key}=${value}`)
  return [
    `*-server.listen-port=${PORT}`,
    `*-posix.glusterd-uuid=${SERVER}`,
    ...on('*-client-*', { 'remote-port': String(PORT), ...timeouts }),
    ...on('*-index.partner', { 'remote-port': String(PORT), ...timeouts }),
    ...on('*-replicate-*', options),
    ...on('*-disperse-*', options),
  ]
}

/** Shard without its minimum block size of 4 MiB. */
export function smallShards({ blockBytes }: Plan): AnyXlatorDefinition {
  const shard = xlators.get('features/shard') as AnyXlatorDefinition
  const size = { kind: 'size', default: String(blockBytes), doc: '' }
  return { ...shard, options: { ...shard.options, 'shard-block-size': size } }
}
