/**
 * The registry of the keys that Ashlar adds to GlusterFS's dicts. A key exists only by being
 * registered here, with a decision on whether it may cross a translator that splits a file over its
 * children: stripe, disperse and shard. A test fails if any source spells out such a key.
 *
 * A brick evaluates a key against its own piece of a file. Most keys therefore give wrong results
 * above such a translator, without any error, and others lose their effect if they are removed.
 */

import { assert } from './assert.ts'

const PREFIX = 'ashlar.'

export interface Extension {
  /** The key may pass unchanged through a translator that splits data. */
  readonly crosses: boolean
  readonly reason: string
}

export const crossing = (reason: string): Extension => ({ crosses: true, reason })
export const confined = (reason: string): Extension => ({ crosses: false, reason })

export const PIECE_AS_CONTENT = confined('a brick returns its piece as the whole content')
export const OF_CHANGELOG = confined("it concerns replicate's changelog")
export const OF_OWN_LOCKS = crossing('each brick migrates its own locks')
export const OF_MANAGEMENT = confined('it is part of a management call, and of no fop')
export const CONDITION = confined(
  'each brick decides alone, so some pieces could change and others not',
)

const registry = new Map<string, Extension>()

/** The keys of the modules that have been loaded. */
export const EXTENSIONS: ReadonlyMap<string, Extension> = registry

/** Registers `ashlar.NAME`, and returns it. */
export function extensionKey(name: string, extension: Extension): string {
  return registerKey(PREFIX + name, extension)
}

/** Registers a key of GlusterFS that has the hazard of an extension. */
export function registerKey(key: string, extension: Extension): string {
  assert(
    (registry.get(key)?.reason ?? extension.reason) === extension.reason,
    'a key has two meanings',
  )
  registry.set(key, extension)
  return key
}

/** Whether `key` may cross a translator that splits data. The key of a later release may not. */
export function crossesSplit(key: string): boolean {
  return registry.get(key)?.crosses ?? !key.startsWith(PREFIX)
}
