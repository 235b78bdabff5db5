/**
 * GF(2^8) with the polynomial 0x11D, and the matrices of the erasure code.
 * Facts: xlators/cluster/ec/src/ec-galois.c, ec-method.c.
 */

import { assert } from '@ashlar/core'

const POLYNOMIAL = 0x11d
const ORDER = 255

const EXP = new Uint8Array(2 * ORDER)
const LOG = new Uint8Array(ORDER + 1)
for (let power = 0, value = 1; power < ORDER; power++) {
  EXP[power] = value
  EXP[power + ORDER] = value
  LOG[value] = power
  value = value & 0x80 ? (value << 1) ^ POLYNOMIAL : value << 1
}

export type Matrix = readonly (readonly number[])[]

export function multiply(a: number, b: number): number {
  return a === 0 || b === 0 ? 0 : (EXP[(LOG[a] as number) + (LOG[b] as number)] as number)
}

export function divide(a: number, b: number): number {
  assert(b !== 0, 'division by zero in GF(256)')
  return a === 0 ? 0 : (EXP[(LOG[a] as number) + ORDER - (LOG[b] as number)] as number)
}

/** The coefficients of a brick's fragment: descending powers of `brick + 1`. */
export function encodingRow(brick: number, dataCount: number): number[] {
  const row = [1]
  while (row.length < dataCount) row.unshift(multiply(row[0] as number, brick + 1))
  return row
}

/** Gauss-Jordan elimination. Any square matrix of distinct encoding rows is invertible. */
export function invert(matrix: Matrix): Matrix {
  const { length } = matrix
  let rows = matrix.map((row, i) => [...row, ...row.map((_, j) => (i === j ? 1 : 0))])
  for (let column = 0; column < length; column++) {
    const found = rows.findIndex((row, i) => i >= column && row[column] !== 0)
    assert(found >= 0, 'singular decoding matrix')
    const chosen = rows[found] as number[]
    const pivot = chosen.map(value => divide(value, chosen[column] as number))
    rows[found] = rows[column] as number[]
    rows = rows.map((row, i) =>
      i === column
        ? pivot
        : row.map((value, j) => value ^ multiply(row[column] as number, pivot[j] as number)),
    )
  }
  return rows.map(row => row.slice(length))
}
