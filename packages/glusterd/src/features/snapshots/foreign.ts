/** Reads the records of the LVM snapshots that GlusterFS has left in `snaps/`. Nothing changes them. */

import { existsSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import type { SnapshotView } from '@ashlar/contract'
import { readKeyFile } from '../../store/key-file.ts'
import { StoreError } from '../../system/files.ts'

export function foreignSnapshots(workDirectory: string): SnapshotView[] {
  const snaps = join(workDirectory, 'snaps')
  return directoriesIn(snaps).map(name => {
    const directory = join(snaps, name)
    const info = keysIn(join(directory, 'info'))
    const [volume = ''] = directoriesIn(directory).flatMap(
      id => keysIn(join(directory, id, 'info')).get('parent_volname') ?? [],
    )
    const created = new Date(Number(info.get('time-stamp')) * 1000)
    return {
      name,
      id: info.get('snap-id') ?? '',
      volume,
      volumeId: null,
      description: info.get('desc') ?? '',
      created: (Number.isNaN(created.getTime()) ? new Date(0) : created).toISOString(),
      state: 'foreign',
      active: false,
      complete: true,
      methods: [],
      pauseMs: null,
      scheduled: false,
    }
  })
}

function directoriesIn(path: string): string[] {
  const entries = existsSync(path) ? readdirSync(path, { withFileTypes: true }) : []
  return entries.filter(entry => entry.isDirectory()).map(({ name }) => name)
}

/** A snapshot with a damaged record is still listed, by its name. */
function keysIn(file: string): Map<string, string> {
  try {
    return new Map(readKeyFile(file))
  } catch (error) {
    if (error instanceof StoreError) return new Map()
    throw error
  }
}
