/**
 * Multiplication by a constant as a sequence of XORs. A chunk stores its field elements bit-sliced
 * in eight planes, so each output plane is the XOR of some input planes.
 */

import { multiply } from './field.ts'

export const PLANES = 8

/** Values 0 to 7 are the input planes; value `8 + i` is the XOR of the pair `shared[i]`. */
export interface XorProgram {
  readonly shared: readonly (readonly [number, number])[]
  /** By output plane: the values to XOR. */
  readonly outputs: readonly (readonly number[])[]
}

const programs = new Map<number, XorProgram>()

/** Greedily factors out the pair of values that most outputs use. `constant` is 1 to 255. */
export function xorProgram(constant: number): XorProgram {
  const known = programs.get(constant)
  if (known !== undefined) return known
  const planes = Array.from({ length: PLANES }, (_, plane) => plane)
  let outputs = planes.map(to => planes.filter(from => (multiply(constant, 1 << from) >> to) & 1))
  const shared: (readonly [number, number])[] = []
  for (let pair = commonPair(outputs); pair !== undefined; pair = commonPair(outputs)) {
    const [a, b] = pair
    const value = PLANES + shared.length
    shared.push(pair)
    outputs = outputs.map(terms =>
      terms.includes(a) && terms.includes(b)
        ? [...terms.filter(term => term !== a && term !== b), value]
        : terms,
    )
  }
  const program = { shared, outputs }
  programs.set(constant, program)
  return program
}

/** The most frequent pair, if it occurs twice or more. Terms are in ascending order. */
function commonPair(outputs: readonly (readonly number[])[]): [number, number] | undefined {
  const counts = new Map<number, number>()
  let best: [number, number] | undefined
  let most = 1
  for (const terms of outputs) {
    for (const [position, a] of terms.entries()) {
      for (const b of terms.slice(position + 1)) {
        const count = (counts.get(a * 256 + b) ?? 0) + 1
        counts.set(a * 256 + b, count)
        if (count <= most) continue
        most = count
        best = [a, b]
      }
    }
  }
  return best
}
