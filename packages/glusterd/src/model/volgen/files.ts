/**
 * Every volfile of a volume, by its name in `vols/VOL/`.
 */

import { brickVolfileName, leafCount, setWidth, type Volume } from '../volume/volume.ts'
import { type BrickPlace, brickVolfile } from './brick.ts'
import {
  clientVolfile,
  gfproxyClientVolfile,
  gfproxyServerVolfile,
  healVolfile,
  rebalanceVolfile,
} from './client.ts'

/** File name → the function that renders its text, once. Rendering hundreds of bricks would block glusterd. */
export type Volfiles = ReadonlyMap<string, () => string>

export function volumeVolfiles(volume: Volume, place: BrickPlace): Volfiles {
  const { name } = volume
  const files = new Map<string, () => string>()
  const add = (file: string, render: () => string): void => {
    let text: string | undefined
    files.set(`${file}.vol`, () => (text ??= render()))
  }
  for (const [index, brick] of volume.bricks.entries())
    add(brickVolfileName(volume, brick), () => brickVolfile(volume, index, place))
  add(`${name}.tcp-fuse`, () => clientVolfile(volume, 'plain'))
  add(`trusted-${name}.tcp-fuse`, () => clientVolfile(volume, 'trusted'))
  add(`${name}.gfproxyd`, () => gfproxyServerVolfile(volume))
  add(`trusted-${name}.tcp-gfproxy-fuse`, () => gfproxyClientVolfile(volume))
  if (setWidth(volume) > 1) add(`${name}-shd`, () => healVolfile(volume) as string)
  if (volume.bricks.length > leafCount(volume))
    add(`${name}-rebalance`, () => rebalanceVolfile(volume))
  return files
}

/**
 * The volfiles that the volume would have with only its first two subvolumes. They have every translator
 * and every setting, because further subvolumes differ only in their bricks.
 */
export function sampleVolfiles(volume: Volume, place: BrickPlace): string[] {
  const bricks = volume.bricks.slice(0, 2 * leafCount(volume))
  return [...volumeVolfiles({ ...volume, bricks }, place).values()].map(render => render())
}
