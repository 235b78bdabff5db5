/** Cells: the unit of the workload's data. Each holds the label of the write that has filled it. */

/** A hole, a name without an entry, or a missing xattr. */
export const EMPTY = '-'
/** The largest file that is not a log. */
export const CELLS_MAX = 24

export class Cells {
  readonly bytes: number

  constructor(bytes: number) {
    this.bytes = bytes
  }

  /** `first` is part of each label, so that data at a wrong offset is noticed. */
  encode(label: string, first: number, count: number): Buffer {
    const cells = Array.from({ length: count }, (_, n) => this.#cell(`${label}@${first + n}`))
    return Buffer.concat(cells)
  }

  /** Content that no write has produced gets a label that no write has. */
  decode(data: Buffer): string[] {
    const labels: string[] = []
    for (let at = 0; at < data.length; at += this.bytes) {
      const cell = data.subarray(at, at + this.bytes)
      const label = cell[0] === 0 ? EMPTY : cell.toString('latin1', 1, cell.indexOf('>'))
      labels.push(cell.equals(this.#cell(label)) ? label : `garbage(${cell.toString('hex', 0, 8)})`)
    }
    return labels
  }

  #cell(label: string): Buffer {
    return Buffer.alloc(this.bytes, label === EMPTY ? 0 : `<${label}>`)
  }
}
