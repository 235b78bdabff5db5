/** Pages: the bytes of a sparse file. */

export const PAGE_BYTES = 4096

/** A change of a file's content or size. */
export type Edit =
  | { readonly kind: 'write'; readonly offset: number; readonly data: Buffer }
  | { readonly kind: 'resize'; readonly size: number }
  | { readonly kind: 'punch' | 'reserve'; readonly offset: number; readonly length: number }

export class Pages {
  size = 0
  /** By index. A missing page is a hole; `undefined` is allocated, but was never written. */
  readonly #pages = new Map<number, Buffer | undefined>()

  get allocatedBytes(): number {
    return this.#pages.size * PAGE_BYTES
  }

  clone(): Pages {
    const copy = new Pages()
    copy.size = this.size
    for (const [index, page] of this.#pages) copy.#pages.set(index, page && Buffer.from(page))
    return copy
  }

  apply(edit: Edit): void {
    if (edit.kind === 'write') return this.#write(edit.offset, edit.data)
    if (edit.kind === 'resize') {
      if (edit.size <= this.size) this.#punch(edit.size, Number.POSITIVE_INFINITY)
      this.size = edit.size
    } else if (edit.kind === 'punch') this.#punch(edit.offset, edit.offset + edit.length)
    else
      for (const index of indicesOf(edit.offset, edit.length))
        this.#pages.set(index, this.#pages.get(index))
  }

  /** Returns the number of bytes, which is short at the end of the file. */
  readInto(target: Buffer, offset: number): number {
    const length = Math.max(0, Math.min(target.length, this.size - offset))
    target.fill(0, 0, length)
    for (const index of indicesOf(offset, length)) {
      const start = index * PAGE_BYTES - offset
      const end = Math.min(PAGE_BYTES, length - start)
      this.#pages.get(index)?.copy(target, Math.max(0, start), Math.max(0, -start), end)
    }
    return length
  }

  bytes(): Buffer {
    const all = Buffer.allocUnsafe(this.size)
    this.readInto(all, 0)
    return all
  }

  /** True if a write of this range changes neither the size nor the allocation. */
  covers(offset: number, length: number): boolean {
    if (offset + length > this.size) return false
    return indicesOf(offset, length).every(index => this.#pages.get(index) !== undefined)
  }

  /** As SEEK_DATA. Undefined if only holes follow. */
  nextData(offset: number): number | undefined {
    const ahead = [...this.#pages]
      .filter(([index, page]) => page !== undefined && (index + 1) * PAGE_BYTES > offset)
      .map(([index]) => Math.max(offset, index * PAGE_BYTES))
    const first = Math.min(...ahead)
    return first < this.size ? first : undefined
  }

  /** As SEEK_HOLE. The end of the file counts as a hole. */
  nextHole(offset: number): number {
    let index = Math.floor(offset / PAGE_BYTES)
    while (this.#pages.get(index) !== undefined) index += 1
    return Math.min(this.size, Math.max(offset, index * PAGE_BYTES))
  }

  #write(offset: number, data: Buffer): void {
    for (const index of indicesOf(offset, data.length)) {
      const page = this.#pages.get(index) ?? Buffer.alloc(PAGE_BYTES)
      const start = offset - index * PAGE_BYTES
      data.copy(page, Math.max(0, start), Math.max(0, -start))
      this.#pages.set(index, page)
    }
    this.size = Math.max(this.size, offset + data.length)
  }

  #punch(from: number, to: number): void {
    for (const [index, page] of this.#pages) {
      const start = Math.max(0, from - index * PAGE_BYTES)
      const end = Math.min(PAGE_BYTES, to - index * PAGE_BYTES)
      if (end - start === PAGE_BYTES) this.#pages.delete(index)
      else if (start < end) page?.fill(0, start, end)
    }
  }
}

function indicesOf(offset: number, length: number): number[] {
  const indices: number[] = []
  if (length === 0) return indices
  for (let index = Math.floor(offset / PAGE_BYTES); index * PAGE_BYTES < offset + length; index++)
    indices.push(index)
  return indices
}
