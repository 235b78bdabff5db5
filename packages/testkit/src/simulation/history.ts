/**
 * History: the clients' operations, their times and their results. The checks work on registers: a
 * block of a file, one of its attributes, or a directory entry. Each operation writes or reads some
 * registers.
 */

/** Bytes of one register of a file's data: a block, written whole or not at all. */
export const BLOCK_BYTES = 128
/** Blocks of a file. */
export const BLOCKS = 4

/** A register's value: the label of a write, or one of the constants below. */
export type Value = string
/** A block that was never written; a name that is not there. */
export const EMPTY: Value = '-'

/** One operation of a client. Times in ms. */
export interface Operation {
  readonly client: string
  text: string
  readonly started: number
  /** When it was answered; infinite as long as it was not. */
  ended: number
  /** 0: done. Else it may have been done or not. */
  errno: number
  /** Answered at all. */
  answered: boolean
  /** The values written, by register. */
  readonly writes: Map<string, Value>
  /** The values read, by register. */
  readonly reads: Map<string, Value>
  /** Answered well, and yet it may have done nothing. */
  unsure: boolean
  /** The gfid of the open file that it has read, written, truncated or synced. */
  file?: string
  /** Its client lacked a brick when it began or ended. */
  degraded?: boolean
}

/** The errno of an operation whose result never arrived. */
export const UNKNOWN = -1

export class History {
  readonly operations: Operation[] = []
  readonly lines: string[] = []
  /** Registers whose first value is not EMPTY. */
  readonly initial = new Map<string, Value>()
  readonly #now: () => number

  constructor(now: () => number) {
    this.#now = now
  }

  /** All bricks lose power: a change that no fsync has covered may be lost. */
  losePower(): void {
    const fsyncs = this.operations.filter(
      ({ text, errno }) => text.startsWith('fsync ') && errno === 0,
    )
    for (const operation of this.operations) {
      const { text, writes, ended } = operation
      const files = text.startsWith('create ') ? [...writes.values()] : [operation.file]
      const flushed = fsyncs.some(each => files.includes(each.file) && each.started >= ended)
      if (!flushed) operation.unsure = true
    }
  }

  begin(client: string, text: string): Operation {
    const operation: Operation = {
      client,
      text,
      started: this.#now(),
      ended: Number.POSITIVE_INFINITY,
      errno: UNKNOWN,
      answered: false,
      writes: new Map(),
      reads: new Map(),
      unsure: false,
    }
    this.operations.push(operation)
    return operation
  }

  /** It has been answered. */
  end(operation: Operation, errno: number, result = ''): void {
    operation.ended = this.#now()
    operation.errno = errno
    operation.answered = true
    const took = (operation.ended - operation.started).toFixed(1)
    const outcome = errno === 0 ? `ok ${result}` : `errno ${errno}`
    this.note(`${operation.client} ${operation.text}: ${outcome} (${took} ms)`)
  }

  note(text: string): void {
    this.lines.push(`${this.#now().toFixed(3).padStart(11)} ${text.trimEnd()}`)
  }
}

/** Register of a block of a file. */
export function blockRegister(gfid: string, block: number): string {
  return `${gfid} block ${block}`
}

/** Register of a name in a directory. */
export function nameRegister(directory: string, name: string): string {
  return `${directory} name ${name}`
}

/** Register of an attribute. */
export function attributeRegister(gfid: string, attribute: string): string {
  return `${gfid} ${attribute}`
}

/** The content of a block with this value. */
export function blockOf(value: Value): Buffer {
  return value === EMPTY ? Buffer.alloc(BLOCK_BYTES) : Buffer.alloc(BLOCK_BYTES, `<${value}>`)
}

/** The label of a block. Content that no write produced is returned verbatim. */
export function valueOf(block: Buffer): Value {
  if (block.every(byte => byte === 0)) return EMPTY
  const value = block.toString('latin1', 1, block.indexOf('>'))
  if (block.length === BLOCK_BYTES && block.equals(blockOf(value))) return value
  return `torn ${block.toString('latin1', 0, 24)}`
}

/** The values of all blocks of a file's content. */
export function valuesOf(data: Buffer): Value[] {
  return Array.from({ length: BLOCKS }, (_, block) => {
    const bytes = Buffer.alloc(BLOCK_BYTES)
    data.subarray(block * BLOCK_BYTES, (block + 1) * BLOCK_BYTES).copy(bytes)
    return valueOf(bytes)
  })
}

/** Reduces each run of `repeat` blocks to one. A run of differing blocks becomes a value never written. */
export function condensed(content: Buffer, repeat: number): Buffer {
  if (repeat === 1) return content
  const blocks: Buffer[] = []
  for (let at = 0; at < content.length; at += repeat * BLOCK_BYTES) {
    const block = content.subarray(at, at + BLOCK_BYTES)
    const uniform = Buffer.alloc(repeat * BLOCK_BYTES, block).equals(
      content.subarray(at, at + repeat * BLOCK_BYTES),
    )
    blocks.push(uniform ? block : blockOf('torn'))
  }
  return Buffer.concat(blocks)
}
