/**
 * CopyFile: `pool/state.json`, the whole definition and its epoch in one atomically replaced file.
 * Writing it is the local commit point of every change; GlusterFS's layout is derived from it. A
 * server without a pool removes the file again once the layout holds everything, so that its state
 * stays exactly that of GlusterFS.
 */

import { readdirSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { decodeEditedText } from '@ashlar/core'
import * as z from 'zod'
import type { Definition } from '../model/definition/definition.ts'
import { type Epoch, epochSchema } from '../model/definition/epoch.ts'
import {
  commitFile,
  createDirectory,
  readIfPresent,
  StoreError,
  syncDirectory,
  updateFile,
} from '../system/files.ts'
import { deserialize, serialize, serializedDefinition } from './records.ts'

const FORMAT = 1

const fileSchema = z.object({
  format: z.literal(FORMAT),
  definition: serializedDefinition,
  epoch: epochSchema.optional(),
})

export interface Copy {
  readonly definition: Definition
  readonly epoch: Epoch | undefined
}

export class CopyFile {
  readonly directory: string
  readonly #file: string
  /** Names the copy that the layout was last brought up to. */
  readonly #marker: string

  constructor(workDirectory: string) {
    this.directory = join(workDirectory, 'pool')
    this.#file = join(this.directory, 'state.json')
    this.#marker = join(this.directory, 'mirrored')
    createDirectory(this.directory, 0o700)
  }

  /** Returns undefined when there is no file. Throws StoreError. */
  read(): Copy | undefined {
    const text = readIfPresent(this.#file, decodeEditedText)
    if (text === undefined) return undefined
    try {
      const { definition, epoch } = fileSchema.parse(JSON.parse(text))
      return { definition: deserialize(definition), epoch }
    } catch (error) {
      const reason = error instanceof StoreError ? error.message : 'it is truncated or damaged'
      throw new StoreError(`${this.#file} cannot be read: ${reason}`, { cause: error })
    }
  }

  /** Throws StoreError, and leaves the previous copy in place, when the disk is full. */
  write(copy: Copy): void {
    commitFile(this.#file, textOf(copy))
  }

  remove(): void {
    rmSync(this.#marker, { force: true })
    if (readIfPresent(this.#file) === undefined) return
    rmSync(this.#file)
    syncDirectory(this.directory)
  }

  markMirrored(copy: Copy): void {
    updateFile(this.#marker, markerOf(copy))
  }

  /** True if the layout was completely written from this copy. */
  wasMirrored(copy: Copy): boolean {
    return readIfPresent(this.#marker) === markerOf(copy)
  }

  /** Saves a copy that a recovery has superseded, for the operator to compare. Returns its path. */
  keepDiverged(copy: Copy): string {
    const name = `diverged-${copy.epoch?.number ?? 0}-${copy.definition.generation}.json`
    const file = join(this.directory, name)
    commitFile(file, textOf({ ...copy, epoch: undefined }))
    return file
  }

  /** Paths of the diverged copies that the operator has not deleted yet. */
  diverged(): string[] {
    const names = readdirSync(this.directory).filter(name => /^diverged-.*\.json$/.test(name))
    return names.map(name => join(this.directory, name))
  }
}

function textOf({ definition, epoch }: Copy): string {
  return `${JSON.stringify({ format: FORMAT, epoch, definition: serialize(definition) })}\n`
}

function markerOf({ definition, epoch }: Copy): string {
  return `${epoch?.id ?? 'none'} ${definition.generation}\n`
}
