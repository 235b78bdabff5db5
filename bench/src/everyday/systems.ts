/** The columns of the everyday benchmark: file systems whose daemons can be replaced by new ones. */

import { mkdirSync, rmSync } from 'node:fs'
import { run } from '../command.ts'
import type { Target, VolumeShape, VolumeTarget } from '../target.ts'
import type { Row } from './rows.ts'

const TUNED_GROUPS = ['metadata-cache', 'nl-cache']
const TUNED_FLAGS = ['attribute', 'entry', 'negative'].map(kind => `--${kind}-timeout=600`)

export interface System {
  readonly name: string
  measures(row: Row): boolean
  /** Replaces the file system by an empty one with new daemons. Returns its directory. */
  recreate(shape: VolumeShape): Promise<string>
  /** Replaces the daemons and keeps the files. `whileStopped` runs in between. */
  restart(whileStopped: () => void): Promise<string>
}

/** A started target that has no volume types, and stores everything in `home`. */
export function plainSystem(target: Target, home: string): System {
  const restart = async (whileStopped: () => void): Promise<string> => {
    await target.stop()
    whileStopped()
    return await target.start()
  }
  return {
    name: target.name,
    measures: row => row.volume === undefined,
    recreate: () =>
      restart(() => {
        rmSync(home, { recursive: true })
        run('sync', [])
      }),
    restart,
  }
}

/** A started volume. Its glusterd keeps running. */
export function volumeSystem(target: VolumeTarget): System {
  const { volume } = target
  const restart = (whileStopped: () => void): Promise<string> => {
    target.unmount()
    target.gluster('volume', 'stop', volume)
    whileStopped()
    target.gluster('volume', 'start', volume)
    return target.mount()
  }
  return {
    name: target.name,
    measures: () => true,
    recreate: shape => restart(() => replaceVolume(target, shape)),
    restart,
  }
}

/** GlusterFS with its option groups for caching and long kernel timeouts, on the warm rows. */
export function tunedSystem(target: VolumeTarget): System {
  const untuned = volumeSystem(target)
  return {
    ...untuned,
    name: 'tuned',
    measures: row => row.state === 'warm',
    async recreate(shape) {
      await untuned.recreate(shape)
      target.unmount()
      for (const group of TUNED_GROUPS)
        target.gluster('volume', 'set', target.volume, 'group', group)
      return await target.mount(TUNED_FLAGS)
    },
  }
}

/** Each volume gets brick paths that no earlier one has had. */
let volumesCreated = 0

function replaceVolume(target: VolumeTarget, shape: VolumeShape): void {
  const { volume } = target
  const host = /^Brick1: (.*?):/m.exec(target.gluster('volume', 'info', volume))?.[1]
  target.gluster('volume', 'delete', volume)
  const parent = `${target.brickPath(0)}-new`
  rmSync(parent, { recursive: true, force: true })
  mkdirSync(parent)
  volumesCreated += 1
  const bricks = Array.from(
    { length: shape.bricks },
    (_, i) => `${host}:${parent}/${volumesCreated}-${i}`,
  )
  target.gluster('volume', 'create', volume, ...shape.words, ...bricks, 'force')
  run('sync', [])
}
