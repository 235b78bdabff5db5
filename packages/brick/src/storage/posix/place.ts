/** The record of where a brick directory belongs in its volume (README.md, "Its place"). */

import { gfidText, type Random } from '@ashlar/core'
import * as z from 'zod/mini'
import { StateFile, StateFileError } from '../state-file.ts'

const schema = z.object({
  volume: z.string(),
  brick: z.string(),
  server: z.string(),
  host: z.string(),
  path: z.string(),
  reset: z.int(),
  incarnation: z.string(),
})
export type PlaceRecord = Readonly<z.infer<typeof schema>>

export const placeFile = new StateFile<PlaceRecord>('.glusterfs/place.json', schema)

/** A string is the reason why the record is unusable. Throws the error of a disk that cannot be read. */
export function readPlace(root: string): PlaceRecord | string | undefined {
  try {
    return placeFile.read(root)
  } catch (error) {
    if (error instanceof StateFileError) return error.message
    throw error
  }
}

/** For a directory that keeps its place, but whose contents have been replaced. Throws. */
export function renewIncarnation(root: string, random: Random): void {
  const record = readPlace(root)
  if (typeof record === 'object')
    placeFile.write(root, { ...record, incarnation: gfidText(random.uuid()) }, true)
}
