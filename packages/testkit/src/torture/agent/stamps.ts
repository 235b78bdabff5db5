/** Data that names the write that it came from, so that a reader can tell old from torn data. */

export const TORN = 'torn'
export const ZEROS = 'zeros'
const HEADER_BYTES_MAX = 64

/** `bytes` of data after `holeBytes` of zeros. */
export interface Content {
  readonly stamp: string
  readonly bytes: number
  readonly holeBytes?: number
}

/** The data without the hole. */
export function stamped({ stamp, bytes, holeBytes = 0 }: Content): Buffer {
  return Buffer.alloc(bytes, `<${stamp} ${bytes} ${holeBytes}>`)
}

function isZero(data: Buffer): boolean {
  return data.equals(Buffer.alloc(data.length))
}

/** The stamp, if `data` is exactly one `Content`. */
export function stampOf(data: Buffer): string {
  const holeBytes = data.indexOf('<')
  if (holeBytes < 0) return isZero(data) ? ZEROS : TORN
  const [stamp = ''] = data
    .toString('latin1', holeBytes + 1, holeBytes + HEADER_BYTES_MAX)
    .split(' ')
  const whole = stamped({ stamp, bytes: data.length - holeBytes, holeBytes })
  return isZero(data.subarray(0, holeBytes)) && whole.equals(data.subarray(holeBytes))
    ? stamp
    : TORN
}
