/**
 * NameLog: the names that were granted a long timeout, in shared memory. It fills two halves in turn, and
 * reuses a half when all of its names have expired.
 */

import { decodeName, encodeName, WATCHED_CACHE_MS } from '@ashlar/core'

/** The kernel starts a timeout when it applies the reply, which is later than the record. */
const KEPT_SECONDS = WATCHED_CACHE_MS / 1000 + 60
/** The words of a half's header. */
const Word = { LENGTH: 0, FIRST_SECOND: 1, LAST_SECOND: 2 } as const
const HEADER_BYTES = 16
/** Before each name: the directory's nodeid, and the name's length. */
const PREFIX_BYTES = 10

interface Half {
  readonly header: Uint32Array
  readonly body: Buffer
}

export class NameLog {
  readonly #seconds: () => number
  #current: Half
  #other: Half

  /** `seconds` reads a monotonic clock that all processes share. */
  constructor(memory: Buffer, seconds: () => number) {
    const half = (start: number): Half => ({
      header: new Uint32Array(memory.buffer, memory.byteOffset + start, HEADER_BYTES / 4),
      body: memory.subarray(start + HEADER_BYTES, start + memory.length / 2),
    })
    this.#seconds = seconds
    this.#current = half(0)
    this.#other = half(memory.length / 2)
    if (word(this.#other, Word.FIRST_SECOND) > word(this.#current, Word.FIRST_SECOND)) this.#swap()
  }

  /** Returns false if the log is full. The name must then get a short timeout. */
  add(directory: number, name: string): boolean {
    const now = this.#seconds()
    const bytes = encodeName(name)
    const size = PREFIX_BYTES + bytes.length
    const full = word(this.#current, Word.LENGTH) + size > this.#current.body.length
    const old = now - word(this.#current, Word.FIRST_SECOND) > KEPT_SECONDS
    if ((full || old) && hasExpired(this.#other, now)) {
      this.#swap()
      this.#current.header[Word.LENGTH] = 0
      this.#current.header[Word.FIRST_SECOND] = now
    } else if (full) return false
    const { header, body } = this.#current
    const at = word(this.#current, Word.LENGTH)
    body.writeDoubleLE(directory, at)
    body.writeUInt16LE(bytes.length, at + 8)
    body.set(bytes, at + PREFIX_BYTES)
    header[Word.LAST_SECOND] = now
    header[Word.LENGTH] = at + size
    return true
  }

  /** By directory. It may include names that have expired. */
  read(): [number, string[]][] {
    const names = new Map<number, Set<string>>()
    for (const half of [this.#other, this.#current]) {
      if (hasExpired(half, this.#seconds())) continue
      for (let at = 0; at < word(half, Word.LENGTH);) {
        const directory = half.body.readDoubleLE(at)
        const start = at + PREFIX_BYTES
        at = start + half.body.readUInt16LE(at + 8)
        names.getOrInsertComputed(directory, () => new Set()).add(decodeName(half.body, start, at))
      }
    }
    return Array.from(names, ([directory, set]) => [directory, [...set]])
  }

  #swap(): void {
    ;[this.#current, this.#other] = [this.#other, this.#current]
  }
}

function word({ header }: Half, index: number): number {
  return header[index] as number
}

function hasExpired(half: Half, now: number): boolean {
  return word(half, Word.LENGTH) === 0 || now - word(half, Word.LAST_SECOND) > KEPT_SECONDS
}
