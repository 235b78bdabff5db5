/**
 * Reads a definition from GlusterFS's file layout under the working directory (glusterd-store.c).
 * A damaged file is reported by name and never guessed at: a misread volume type or server UUID
 * would serve wrong data.
 */

import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { type Log, parseGfid } from '@ashlar/core'
import { MAX_OP_VERSION, NEW_POOL_OP_VERSION } from '../model/changes/options.ts'
import type { Volume } from '../model/volume/volume.ts'
import { type Definition, emptyDefinition, type Peer } from '../model/definition/definition.ts'
import { readIfPresent, StoreError } from '../system/files.ts'
import { readKeyFile, storedInteger } from './key-file.ts'
import { readQuotaFiles } from './quota-file.ts'
import { NO_SNAPSHOT, volumeFromLines } from './volume-file.ts'

export const IDENTITY_FILE = 'glusterd.info'
export const OPTIONS_VERSION = 'global-option-version'
/** Not a file of GlusterFS: the key fingerprints of detached servers, one on each line. */
export const DETACHED_FILE = 'pool/detached'

export interface Identity {
  /** Undefined for a server that has never run. */
  readonly uuid: string | undefined
  readonly opVersion: number
}

/** Throws StoreError. */
export function readIdentity(directory: string): Identity {
  const file = join(directory, IDENTITY_FILE)
  const values = new Map(readKeyFile(file, ['UUID', 'operating-version']) ?? [])
  const opVersion = Number(values.get('operating-version') ?? NEW_POOL_OP_VERSION)
  if (!(opVersion >= 1 && opVersion <= MAX_OP_VERSION)) {
    throw new StoreError(
      `${file}: op-version ${opVersion} is not served here (1 to ${MAX_OP_VERSION})`,
    )
  }
  const uuid = values.get('UUID') ?? NO_SNAPSHOT
  if (parseGfid(uuid) === undefined) throw new StoreError(`${file}: '${uuid}' is not a UUID`)
  return { uuid: uuid === NO_SNAPSHOT ? undefined : uuid, opVersion }
}

/** The bricks keep the ports that their files name. Throws StoreError. */
export function readLayout(directory: string, opVersion: number, log: Log): Definition {
  const file = join(directory, 'options')
  const options = new Map(readKeyFile(file, [OPTIONS_VERSION]) ?? [])
  const optionsVersion = storedInteger(file, OPTIONS_VERSION, options.get(OPTIONS_VERSION) ?? '0')
  options.delete(OPTIONS_VERSION)
  const volumes = new Map<string, Volume>()
  for (const name of readdirSync(join(directory, 'vols'))) {
    const volume = readVolume(join(directory, 'vols', name), name)
    if (volume === undefined) log.warning('ignoring a volume directory without info', { name })
    else volumes.set(name, volume)
  }
  const detached = readIfPresent(join(directory, DETACHED_FILE))?.match(/\S+/g) ?? []
  const peers = readPeers(join(directory, 'peers'))
  return { ...emptyDefinition(opVersion), options, optionsVersion, volumes, peers, detached }
}

function readPeers(directory: string): Map<string, Peer> {
  const peers = new Map<string, Peer>()
  // GlusterFS also ignores files that are not named by a UUID: they belong to unfinished probes.
  for (const name of readdirSync(directory).filter(each => parseGfid(each) !== undefined)) {
    const lines = readKeyFile(join(directory, name), ['uuid', 'state', 'hostname1']) ?? []
    const hostnames = lines.filter(([key]) => key.startsWith('hostname')).map(([, host]) => host)
    const state = storedInteger(join(directory, name), 'state', new Map(lines).get('state') ?? '')
    peers.set(name, { uuid: name, hostnames, state, joined: 0 })
  }
  return peers
}

function readVolume(directory: string, name: string): Volume | undefined {
  const info = join(directory, 'info')
  const lines = readKeyFile(info, ['type', 'count', 'status', 'volume-id'])
  if (lines === undefined) return undefined
  const readBrick = (file: string): [string, string][] => {
    const path = join(directory, 'bricks', file)
    // Without its brick-id a replica would be blamed under another brick's changelog key.
    const brick = readKeyFile(path, ['uuid', 'hostname', 'path', 'brick-id'])
    if (brick === undefined) throw new StoreError(`${info} names ${path}, which does not exist`)
    return brick
  }
  const volume = volumeFromLines(name, lines, readBrick, info)
  const quota = readQuotaFiles(directory)
  return quota === undefined ? volume : { ...volume, quota }
}
