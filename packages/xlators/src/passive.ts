/**
 * GlusterFS translators that Ashlar lacks, and whether a graph can run without them. One that only
 * affects performance, or is disabled, becomes a pass-through. One that defines how data is stored
 * is required, because its data would be misread without it. So is features/thin-arbiter: it alone
 * refuses to blame both replicas, so skipping it permits split-brain.
 */

import {
  type AnyXlatorDefinition,
  defineXlator,
  parseBoolean,
  type VolfileNode,
} from '@ashlar/core'

type Options = VolfileNode['options']

function isOn(options: Options, key: string): boolean {
  return parseBoolean(options.get(key) ?? 'off') === true
}

const always = (): boolean => true

/** By type: true when the graph works without it, given its options. */
const PASSIVE: ReadonlyMap<string, (options: Options) => boolean> = new Map<
  string,
  (options: Options) => boolean
>([
  ['debug/trace', always],
  ['debug/error-gen', always],
  ['debug/delay-gen', always],
  ['features/leases', options => !isOn(options, 'leases')],
  // features/quota does marker's counting, and geo-replication follows the journal instead of xtime.
  ['features/marker', always],
  ['features/namespace', always],
  ['features/quiesce', always],
  ['features/sdfs', always],
  ['features/selinux', always],
  [
    'features/simple-quota',
    options => options.get('pass-through') === undefined || isOn(options, 'pass-through'),
  ],
  ['features/trash', options => !isOn(options, 'trash')],
  ['features/gfid-access', always],
  ['meta', always],
])

const PERFORMANCE = 'performance/'

/** A placeholder translator. It implements no fop, so every call bypasses it. */
export function passThrough(type: string): AnyXlatorDefinition {
  return defineXlator({ type, options: {}, defaultsToFirstChild: true, create: () => ({}) })
}

/** True when a graph may do without this node's translator. */
export function isPassive(node: VolfileNode): boolean {
  if (node.type.startsWith(PERFORMANCE)) return true
  return PASSIVE.get(node.type)?.(node.options) ?? false
}
