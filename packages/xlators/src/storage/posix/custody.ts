/**
 * Custody: what happened to a brick while this process was not running. State that only this
 * release maintains, such as the journal, is valid only if no other program has served the brick.
 */

import {
  closeSync,
  fsyncSync,
  openSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs'
import { dirname } from 'node:path'
import { gfidText, type Random } from '@ashlar/core'
import * as sys from '@ashlar/sys'

/** In `.glusterfs/unlink`, which GlusterFS and earlier releases empty when they start a brick. */
export const CUSTODY_FILE = '.custody'
/** The health check's interval, and the time until every file system has committed a change. */
const UNSYNCED_S = 120

export class Custody {
  /** `crash`: the process died, but the kernel's cache survived. */
  readonly lastStop: 'clean' | 'crash' | 'power-failure'
  readonly #home: string
  readonly #random: Random
  readonly #readOnly: boolean
  #id: string | undefined
  #uncheckedSince: number | undefined

  constructor(root: string, random: Random, readOnly = false) {
    this.#readOnly = readOnly
    this.#home = `${root}/.glusterfs`
    this.#random = random
    this.#id = readText(`${this.#home}/unlink/${CUSTODY_FILE}`) || undefined
    const running = `${this.#home}/running`
    const [boot, lastBoot] = [sys.bootId(), readText(running)]
    if (lastBoot === undefined) this.lastStop = 'clean'
    else this.lastStop = lastBoot === boot ? 'crash' : 'power-failure'
    this.#uncheckedSince = Number(readText(`${this.#home}/unchecked`)) || undefined
    if (readOnly) return
    if (this.lastStop !== 'clean' && this.#uncheckedSince === undefined) {
      const alive = Math.max(mtimeOf(running), mtimeOf(`${this.#home}/health_check`))
      this.#uncheckedSince = alive - UNSYNCED_S
      attempt(() => writeFileSync(`${this.#home}/unchecked`, `${this.#uncheckedSince}`))
    }
    attempt(() => writeFileSync(running, boot))
  }

  /** Changes whenever another program has served the brick. Undefined until `claim`. */
  get id(): string | undefined {
    return this.#id
  }

  /** After an unclean stop, and until `checked`: changes from this second on may have been lost. */
  get uncheckedSince(): number | undefined {
    return this.#uncheckedSince
  }

  /** Returns the id, and makes this start durable, so that a power failure is noticed. Throws. */
  claim(): string {
    const id = this.#id ?? gfidText(this.#random.uuid())
    if (this.#id === undefined) writeDurably(`${this.#home}/unlink/${CUSTODY_FILE}`, id)
    this.#id = id
    writeDurably(`${this.#home}/running`, sys.bootId())
    return id
  }

  checked(): void {
    this.#uncheckedSince = undefined
    attempt(() => rmSync(`${this.#home}/unchecked`))
  }

  close(): void {
    if (!this.#readOnly) attempt(() => rmSync(`${this.#home}/running`))
  }
}

/** Undefined if the file cannot be read. */
export function readText(path: string): string | undefined {
  return attempt(() => readFileSync(path, 'utf8'))
}

/** Replaces a file atomically. A power failure can undo it, or leave the file empty. Throws. */
export function writeAtomically(path: string, text: string, flush = false): void {
  writeFileSync(`${path}.tmp`, text, { mode: 0o600, flush })
  renameSync(`${path}.tmp`, path)
}

/** As `writeAtomically`, and the new content survives a power failure. Throws. */
export function writeDurably(path: string, text: string): void {
  writeAtomically(path, text, true)
  syncDirectory(dirname(path))
}

/** Makes the entries and xattrs of a directory durable. Throws. */
export function syncDirectory(path: string): void {
  const fd = openSync(path, 'r')
  try {
    fsyncSync(fd)
  } finally {
    closeSync(fd)
  }
}

function mtimeOf(path: string): number {
  return Math.floor((attempt(() => statSync(path).mtimeMs) ?? 0) / 1000)
}

/** A brick must also start on a disk that is full or read-only. */
export function attempt<T>(action: () => T): T | undefined {
  try {
    return action()
  } catch (error) {
    if ((error as NodeJS.ErrnoException).syscall === undefined) throw error
    return undefined
  }
}
