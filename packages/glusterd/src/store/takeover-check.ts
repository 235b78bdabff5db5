/**
 * Finds the options of GlusterFS's volumes that Ashlar cannot honour. It loads the volfiles as a
 * process would, so the result follows the translators and needs no list of its own.
 */

import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { OptionError, type OptionSchema, parseOptions, parseVolfile, silentLog } from '@ashlar/core'
import { definitionsFor, UnsupportedVolumeError } from '@ashlar/host'
import { missingFeature } from '../model/options/support.ts'
import { unsupportedReason } from '../model/support/unsupported.ts'
import { brickVolfile } from '../model/volgen/brick.ts'
import { clientVolfile } from '../model/volgen/client.ts'
import { SERVED_KINDS, type Volume } from '../model/volume/volume.ts'
import { readIdentity, readLayout } from './layout-reader.ts'

export interface OptionObstacle {
  readonly key: string
  readonly value: string
  /** Undefined if the volume works, but without the option's feature. */
  readonly blocks: 'bricks' | 'mounts' | undefined
}

export interface TakeoverReport {
  readonly volume: string
  /** Why the volume cannot be served, apart from `options`. */
  readonly unsupported: string | undefined
  readonly options: readonly OptionObstacle[]
}

/** Reads glusterd's working directory, and changes nothing. Throws if it cannot be read. */
export function inspectTakeover(directory: string): TakeoverReport[] {
  if (!existsSync(join(directory, 'vols'))) return []
  const { volumes } = readLayout(directory, readIdentity(directory).opVersion, silentLog)
  return [...volumes.values()].map(volume => {
    const { name, kind } = volume
    if (SERVED_KINDS.has(kind))
      return { volume: name, unsupported: unsupportedReason(volume), options: obstaclesOf(volume) }
    return { volume: name, unsupported: `Volume ${name} is of type ${kind}.`, options: [] }
  })
}

/** The keys with which the volume's bricks would not start. */
export function optionsBlockingBricks(volume: Volume): string[] {
  return blockingKeys(volume, each => brickVolfile(each, 0, { workDirectory: '/', peer: '' }))
}

function obstaclesOf(volume: Volume): OptionObstacle[] {
  const bricks = optionsBlockingBricks(volume)
  const mounts = blockingKeys({ ...volume, thinArbiterCount: 0 }, each =>
    clientVolfile(each, 'plain'),
  )
  return [...volume.options].flatMap(([key, value]): OptionObstacle[] => {
    if (bricks.includes(key)) return [{ key, value, blocks: 'bricks' }]
    if (mounts.includes(key)) return [{ key, value, blocks: 'mounts' }]
    return missingFeature(key, value) === undefined ? [] : [{ key, value, blocks: undefined }]
  })
}

/** A process reports only its first fault, so the options are added one at a time. */
function blockingKeys(volume: Volume, render: (volume: Volume) => string): string[] {
  if (loads(render(volume))) return []
  const options = new Map<string, string>()
  for (const [key, value] of volume.options) {
    options.set(key, value)
    if (!loads(render({ ...volume, options }))) options.delete(key)
  }
  return [...volume.options.keys()].filter(key => !options.has(key))
}

function loads(text: string): boolean {
  const volfile = parseVolfile(text)
  try {
    const definitions = definitionsFor(volfile, silentLog)
    for (const { type, options } of volfile.nodes)
      parseOptions(definitions.get(type)?.options as OptionSchema, options)
    return true
  } catch (error) {
    if (error instanceof UnsupportedVolumeError || error instanceof OptionError) return false
    throw error
  }
}
