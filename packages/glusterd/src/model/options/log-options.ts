/**
 * The volume options in which `volume log filename` stores its choice. They are `user.` keys, which
 * GlusterFS and earlier releases keep without interpreting them.
 */

import { isAbsolute, join } from 'node:path'
import { type Brick, dashed } from '../volume/volume.ts'

const VOLUME_KEY = 'user.log-file'

type Options = ReadonlyMap<string, string>
type BrickName = Pick<Brick, 'hostname' | 'path'>

function brickKey({ hostname, path }: BrickName): string {
  return `${VOLUME_KEY}.${hostname}:${path.replace(/[%=\s]/g, encodeURIComponent)}`
}

/** The brick's own log file in `directory`. */
export function logFileIn(directory: string, brick: BrickName): string {
  return join(directory, `${dashed(brick.path)}.log`)
}

/** A path for the whole volume is a directory, or a `NAME.log` that each brick extends. */
export function logFileOfVolume(path: string, brick: BrickName): string {
  if (!path.endsWith('.log')) return logFileIn(path, brick)
  return `${path.slice(0, -'.log'.length)}-${dashed(brick.path)}.log`
}

/** Undefined if the brick uses its default log file. */
export function chosenLogFile(options: Options, brick: BrickName): string | undefined {
  const shared = options.get(VOLUME_KEY)
  const file =
    options.get(brickKey(brick)) ?? (shared === undefined ? shared : logFileOfVolume(shared, brick))
  return file !== undefined && isAbsolute(file) ? file : undefined
}

/** Without `brick`, the path also replaces the choices for single bricks. */
export function withLogPath(
  options: Options,
  path: string,
  brick?: BrickName,
): Map<string, string> {
  if (brick !== undefined) return new Map(options).set(brickKey(brick), path)
  const others = [...options].filter(([key]) => !key.startsWith(`${VOLUME_KEY}.`))
  return new Map(others).set(VOLUME_KEY, path)
}
