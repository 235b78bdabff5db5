/** What the bare mount has its bricks do: one message for each change, answered by one byte. */

export const Change = { CREATE: 1, WRITE: 2, RENAME: 3, UNLINK: 4, MKDIR: 5, RMDIR: 6 } as const

export interface Order {
  readonly change: number
  /** Objects go by numbers; the root is 1. */
  readonly object: number
  readonly parent: number
  readonly name: string
  /** The name that a rename gives, in the same directory. */
  readonly newName?: string
  /** All that a write puts into its file, which is closed with it. */
  readonly data?: Buffer
}

/** So much comes over the loopback device in one piece. */
export const ORDER_BYTES_MAX = 16 * 1024
const HEAD_BYTES = 16

/** Gives the length. Names are of ASCII. */
export function writeOrder(order: Order, buffer: Buffer): number {
  const { name, newName = '', data } = order
  buffer[0] = order.change
  buffer[1] = name.length
  buffer[2] = newName.length
  buffer.writeUInt32LE(order.object, 4)
  buffer.writeUInt32LE(order.parent, 8)
  const dataAt = HEAD_BYTES + buffer.write(name + newName, HEAD_BYTES, 'latin1')
  if (data !== undefined) buffer.set(data, dataAt)
  const length = dataAt + (data?.length ?? 0)
  buffer.writeUInt32LE(length, 12)
  return length
}

/** Throws unless `length` bytes are one whole order. Its data lies in `buffer`. */
export function readOrder(buffer: Buffer, length: number): Required<Order> {
  if (buffer.readUInt32LE(12) !== length) throw new Error('an order has come in pieces')
  const newNameAt = HEAD_BYTES + (buffer[1] as number)
  const dataAt = newNameAt + (buffer[2] as number)
  return {
    change: buffer[0] as number,
    object: buffer.readUInt32LE(4),
    parent: buffer.readUInt32LE(8),
    name: buffer.toString('latin1', HEAD_BYTES, newNameAt),
    newName: buffer.toString('latin1', newNameAt, dataAt),
    data: buffer.subarray(dataAt, length),
  }
}
