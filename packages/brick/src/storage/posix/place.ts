/** The record of where a brick directory belongs in its volume (README.md, "Its place"). */

import { readFileSync } from 'node:fs'
import { gfidText, type Random } from '@ashlar/core'
import { writeDurably } from './custody.ts'

/** In `.glusterfs`. */
export const PLACE_FILE = 'place.json'

export interface PlaceRecord {
  readonly volume: string
  readonly brick: string
  readonly server: string
  readonly host: string
  readonly path: string
  readonly reset: number
  readonly incarnation: string
}

export function placeFileOf(root: string): string {
  return `${root}/.glusterfs/${PLACE_FILE}`
}

/** Undefined if the directory has no record. Throws the error of a disk that cannot be read. */
export function readPlace(root: string): PlaceRecord | 'damaged' | undefined {
  try {
    const record = { ...(JSON.parse(readFileSync(placeFileOf(root), 'utf8')) as PlaceRecord) }
    const { volume, brick, server, host, path, incarnation, reset } = record
    const texts = [volume, brick, server, host, path, incarnation]
    return texts.every(each => typeof each === 'string') && Number.isInteger(reset)
      ? record
      : 'damaged'
  } catch (error) {
    if (error instanceof SyntaxError) return 'damaged'
    const { code } = error as NodeJS.ErrnoException
    if (code === 'ENOENT' || code === 'ENOTDIR') return undefined
    throw error
  }
}

/** The record is durable when this returns. Throws. */
export function writePlace(root: string, record: PlaceRecord): void {
  writeDurably(placeFileOf(root), `${JSON.stringify(record)}\n`)
}

/** For a directory that keeps its place, but whose contents have been replaced. Throws. */
export function renewIncarnation(root: string, random: Random): void {
  const record = readPlace(root)
  if (typeof record === 'object')
    writePlace(root, { ...record, incarnation: gfidText(random.uuid()) })
}
