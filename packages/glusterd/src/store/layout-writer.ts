/**
 * LayoutWriter: mirrors the definition into GlusterFS's file layout, byte for byte as GlusterFS 10
 * writes it, so that the server can be handed back at any time (glusterd-store.c).
 */

import { existsSync, mkdirSync, readdirSync, renameSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { parseGfid } from '@ashlar/core'
import { HOOKED_OPERATIONS, PROBLEM_HOOKS } from '../system/hooks.ts'
import { NEW_POOL_OP_VERSION } from '../model/changes/options.ts'
import { GROUP_PROFILES } from '../model/options/groups.ts'
import type { Volfiles } from '../model/volgen/files.ts'
import { brickVolfileName, setWidth, type Volume } from '../model/volume/volume.ts'
import { infoChecksum } from './checksum.ts'
import { type Definition, PeerState } from '../model/definition/definition.ts'
import { syncDirectory, updateFile } from '../system/files.ts'
import { type KeyValue, printKeyFile, readKeyFile } from './key-file.ts'
import { DETACHED_FILE, IDENTITY_FILE, OPTIONS_VERSION } from './layout-reader.ts'
import { writeQuotaFiles } from './quota-file.ts'
import { brickFileName, brickLines, NO_SNAPSHOT, volumeLines } from './volume-file.ts'

/** A volume with this server's ports and file system ids, and its volfiles by file name. */
export interface RenderedVolume {
  readonly volume: Volume
  readonly volfiles: Volfiles
}

/** A volume with more bricks is written with pauses, because each brick costs up to two synced files. */
const UNPAUSED_BRICKS_MAX = 12

const DIRECTORIES = [
  ...['vols', 'snaps', 'peers', 'bitd', 'scrub', 'glustershd', 'quotad', 'groups', 'ss_brick'],
  'trash',
  ...HOOKED_OPERATIONS.flatMap(operation => [
    `hooks/1/${operation}/pre`,
    `hooks/1/${operation}/post`,
  ]),
  ...PROBLEM_HOOKS.map(hook => `hooks/1/${hook}/post`),
]

/** `node_state.info` of a volume that was never rebalanced. */
const IDLE_STATE: readonly KeyValue[] = [
  ['rebalance_status', '0'],
  ['status', '0'],
  ['rebalance_op', '0'],
  ['rebalance-id', NO_SNAPSHOT],
  ['rebalanced-files', '0'],
  ['size', '0'],
  ['scanned', '0'],
  ['failures', '0'],
  ['skipped', '0'],
  ['run-time', '0.000000'],
]

/** GlusterFS's glusterd does not start without these files of a volume. It needs the second for `features.uss`. */
const HAND_BACK_FILES: Readonly<Record<string, readonly KeyValue[]>> = {
  'node_state.info': IDLE_STATE,
  'snapd.info': [['snapd-port', '0']],
}

/** Creates the directories of the layout. */
export function createLayout(directory: string): void {
  for (const name of DIRECTORIES) mkdirSync(join(directory, name), { recursive: true })
}

/** Writes `glusterd.info`, keeping lines that this release does not know. */
export function writeIdentity(directory: string, uuid: string, opVersion: number): void {
  const file = join(directory, IDENTITY_FILE)
  const values = new Map(readKeyFile(file) ?? [])
  values.set('UUID', uuid).set('operating-version', String(opVersion))
  if (updateFile(file, printKeyFile(values))) syncDirectory(directory)
}

export class LayoutWriter {
  readonly #directory: string
  readonly #serverId: string
  /** What the files hold now. */
  readonly #volumes: Map<string, Volume>
  #optionsText: string

  /** `found`: the definition that the files held when glusterd started. */
  constructor(directory: string, serverId: string, found: Definition) {
    this.#directory = directory
    this.#serverId = serverId
    this.#volumes = new Map(found.volumes)
    this.#optionsText = optionsText(found)
  }

  /**
   * Writes the files that differ, durably. After a failure (ENOSPC) the next call resumes. The caller may pause
   * at each yield, but must finish the pass before it begins another: the directories are synced last.
   */
  *write(definition: Definition, rendered: ReadonlyMap<string, RenderedVolume>): Generator<void> {
    for (const name of readdirSync(this.#path('vols'))) {
      const id = this.#volumes.get(name)?.id
      const wanted = rendered.get(name)?.volume.id
      const deleted = wanted === undefined && existsSync(this.#path('vols', name, 'info'))
      if (deleted || (id !== undefined && id !== wanted)) this.#removeVolume(name)
    }
    for (const [name, each] of rendered) {
      if (this.#volumes.get(name) === each.volume) continue
      for (const _ of this.#writeVolume(each))
        if (each.volume.bricks.length > UNPAUSED_BRICKS_MAX) yield
    }
    this.#writePeers(definition)
    this.#writeSettings(definition)
  }

  /** Adds the files that a new server lacks, and empties the trash. Edited profiles are kept. */
  writeDefaults(): void {
    // GlusterFS detects its own upgrades by this file, so an existing one stays as it is.
    const upgrade = this.#path('glusterd.upgrade')
    if (!existsSync(upgrade))
      updateFile(upgrade, `maximum-operating-version=${NEW_POOL_OP_VERSION}\n`)
    for (const [name, settings] of Object.entries(GROUP_PROFILES)) {
      const file = this.#path('groups', name)
      if (!existsSync(file)) updateFile(file, printKeyFile(settings))
    }
    for (const name of readdirSync(this.#path('trash'))) {
      if (name.endsWith('.deleted')) rmSync(this.#path('trash', name), { recursive: true })
    }
  }

  #path(...names: string[]): string {
    return join(this.#directory, ...names)
  }

  /** Brick files come before `info`, which names them, and are removed after it. */
  *#writeVolume({ volume, volfiles }: RenderedVolume): Generator<void> {
    const directory = this.#path('vols', volume.name)
    const bricks = join(directory, 'bricks')
    const created = mkdirSync(bricks, { recursive: true }) !== undefined
    let written = false
    for (const brick of volume.bricks) {
      yield
      if (updateFile(join(bricks, brickFileName(brick)), printKeyFile(brickLines(brick))))
        written = true
    }
    if (written) syncDirectory(bricks)
    writeQuotaFiles(directory, volume)
    const info = printKeyFile(volumeLines(volume))
    const changed = updateFile(join(directory, 'info'), info)
    updateFile(join(directory, 'cksum'), `info=${infoChecksum(info)}\n`)
    for (const [name, lines] of Object.entries(HAND_BACK_FILES))
      if (!existsSync(join(directory, name))) updateFile(join(directory, name), printKeyFile(lines))
    // GlusterFS's own volfiles name the thin arbiter, and it serves these files after a hand-back.
    for (const [name, render] of volume.thinArbiterCount === 0 ? volfiles : []) {
      yield
      updateFile(join(directory, name), render())
    }
    if (changed) syncDirectory(directory)
    if (created) syncDirectory(this.#path('vols'))

    if (setWidth(volume) === 1) rmSync(join(directory, `${volume.name}-shd.vol`), { force: true })
    const kept = new Set(volume.bricks.map(brickFileName))
    for (const brick of this.#volumes.get(volume.name)?.bricks ?? []) {
      if (kept.has(brickFileName(brick))) continue
      rmSync(join(bricks, brickFileName(brick)), { force: true })
      rmSync(join(directory, `${brickVolfileName(volume, brick)}.vol`), { force: true })
    }
    this.#volumes.set(volume.name, volume)
  }

  /** The rename makes the removal atomic. */
  #removeVolume(name: string): void {
    const trash = this.#path('trash', `${this.#volumes.get(name)?.id ?? 'volume'}.deleted`)
    rmSync(trash, { recursive: true, force: true })
    renameSync(this.#path('vols', name), trash)
    syncDirectory(this.#path('vols'))
    this.#volumes.delete(name)
    rmSync(trash, { recursive: true, force: true })
  }

  #writePeers({ peers }: Definition): void {
    const directory = this.#path('peers')
    const stale = new Set(readdirSync(directory).filter(name => parseGfid(name) !== undefined))
    let changed = false
    for (const { uuid, state, hostnames, fingerprint } of peers.values()) {
      const joining = state === PeerState.JOINING && fingerprint !== undefined
      if (uuid === this.#serverId || joining) continue
      stale.delete(uuid)
      const names = hostnames.map((name, n): KeyValue => [`hostname${n + 1}`, name])
      const text = printKeyFile([['uuid', uuid], ['state', String(state)], ...names])
      if (updateFile(join(directory, uuid), text)) changed = true
    }
    for (const name of stale) rmSync(join(directory, name))
    if (changed || stale.size > 0) syncDirectory(directory)
  }

  #writeSettings(definition: Definition): void {
    writeIdentity(this.#directory, this.#serverId, definition.opVersion)
    const text = optionsText(definition)
    if (text !== this.#optionsText) {
      updateFile(this.#path('options'), text)
      syncDirectory(this.#directory)
      this.#optionsText = text
    }
    const detached = this.#path(DETACHED_FILE)
    if (definition.detached.length === 0) rmSync(detached, { force: true })
    else updateFile(detached, `${definition.detached.join('\n')}\n`)
  }
}

function optionsText({ options, optionsVersion }: Definition): string {
  return printKeyFile([...options, [OPTIONS_VERSION, String(optionsVersion)]])
}
