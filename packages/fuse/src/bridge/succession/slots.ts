/**
 * Slots: records of a fixed size in shared memory, by a positive id. The process can die between any two
 * stores, so a record's id is stored last, and each field is one aligned store.
 */

/** The header's fields, as doubles. `UNRECORDED` counts the records that did not fit. */
const At = { USED_BYTES: 0, LAST_ID: 8, UNRECORDED: 16 } as const
const HEADER_BYTES = 24

export class Slots {
  readonly #view: DataView
  readonly #size: number
  readonly #offsets = new Map<number, number>()
  readonly #free: number[] = []
  readonly #unrecorded = new Set<number>()

  static bytesFor(count: number, size: number): number {
    return HEADER_BYTES + count * size
  }

  /** `size` is a multiple of 8. The first 8 bytes of a record are its id. */
  constructor(memory: Buffer, size: number) {
    this.#view = new DataView(memory.buffer, memory.byteOffset, memory.length)
    this.#size = size
    for (let at = HEADER_BYTES; at < HEADER_BYTES + this.#get(At.USED_BYTES); at += size) {
      if (this.#get(at) === 0) this.#free.push(at)
      else this.#offsets.set(this.#get(at), at)
    }
  }

  /** The highest id so far. */
  get lastId(): number {
    return this.#get(At.LAST_ID)
  }

  get complete(): boolean {
    return this.#get(At.UNRECORDED) === 0
  }

  put<T>(id: number, value: T, write: (view: DataView, at: number, value: T) => void): void {
    const known = this.#offsets.get(id)
    if (known !== undefined) return write(this.#view, known, value)
    if (id > this.lastId) this.#set(At.LAST_ID, id)
    const at = this.#free.pop() ?? this.#grow()
    if (at === undefined) return this.#set(At.UNRECORDED, this.#unrecorded.add(id).size)
    write(this.#view, at, value)
    this.#set(at, id)
    this.#offsets.set(id, at)
    this.#dropUnrecorded(id)
  }

  drop(id: number): void {
    const at = this.#offsets.get(id)
    if (at === undefined) return this.#dropUnrecorded(id)
    this.#set(at, 0)
    this.#offsets.delete(id)
    this.#free.push(at)
  }

  map<T>(read: (view: DataView, at: number, id: number) => T): T[] {
    return Array.from(this.#offsets, ([id, at]) => read(this.#view, at, id))
  }

  #dropUnrecorded(id: number): void {
    if (this.#unrecorded.delete(id)) this.#set(At.UNRECORDED, this.#unrecorded.size)
  }

  #grow(): number | undefined {
    const used = this.#get(At.USED_BYTES)
    if (HEADER_BYTES + used + this.#size > this.#view.byteLength) return undefined
    this.#set(At.USED_BYTES, used + this.#size)
    return HEADER_BYTES + used
  }

  #get(at: number): number {
    return this.#view.getFloat64(at, true)
  }

  #set(at: number, value: number): void {
    this.#view.setFloat64(at, value, true)
  }
}
