/**
 * Generates the SIMD kernel of a matrix: one function for each row, which computes one output chunk
 * per stripe. A row is evaluated in Horner's form, so only eight planes are live at a time:
 * `a·x + b·y + c·z = ((x·a/b + y)·b/c + z)·c`.
 */

import { CHUNK_BYTES } from '@ashlar/formats'
import { divide, type Matrix } from './field.ts'
import { type Code, compile, type Memory, op } from './wasm.ts'
import { PLANES, xorProgram } from './xor-program.ts'

const PLANE_BYTES = CHUNK_BYTES / PLANES
const VECTOR_BYTES = 16

/** Distances in bytes. */
export interface Strides {
  /** Between the input chunks of one stripe. */
  readonly operand: number
  /** Between stripes, in the input and in the output. */
  readonly input: number
  readonly output: number
}

/**
 * Addresses are multiples of 64. Processes stripes until `output` reaches `end`, and at least one.
 */
export type RowKernel = (input: number, output: number, end: number) => void

const INPUT = 0
const OUTPUT = 1
const END = 2
const PARAMETERS = 3
/** Two banks of planes, and the shared terms of one product: at most half of its 64 terms. */
const SHARED = PARAMETERS + 2 * PLANES
const VECTORS = 2 * PLANES + 32

export function generateKernel(memory: Memory, matrix: Matrix, strides: Strides): RowKernel[] {
  const bodies = matrix.map(row => rowLoop(row, strides))
  return compile(memory, { parameters: PARAMETERS, vectors: VECTORS }, bodies)
}

function rowLoop(row: readonly number[], strides: Strides): Code {
  const advance = (local: number, bytes: number): Code => [
    op.get(local),
    op.constant(bytes),
    op.add,
    op.set(local),
  ]
  const stripe = op.doWhile(
    [rowBody(row, strides), advance(INPUT, VECTOR_BYTES), advance(OUTPUT, VECTOR_BYTES)],
    [op.get(OUTPUT), op.constant(PLANE_BYTES - 1), op.and],
  )
  return op.doWhile(
    [
      stripe,
      advance(INPUT, strides.input - PLANE_BYTES),
      advance(OUTPUT, strides.output - PLANE_BYTES),
    ],
    [op.get(OUTPUT), op.get(END), op.lessThan],
  )
}

/** Computes one vector of each of the eight output planes. */
function rowBody(row: readonly number[], strides: Strides): Code {
  const terms = [...row.entries()].filter(([, coefficient]) => coefficient !== 0)
  const code: Code[] = []
  let bank = PARAMETERS
  for (const [position, [operand, coefficient]] of terms.entries()) {
    for (let plane = 0; plane < PLANES; plane++) {
      code.push(op.get(INPUT), op.load(operand * strides.operand + plane * PLANE_BYTES))
      if (position > 0) code.push(op.get(bank + plane), op.xor)
      code.push(op.set(bank + plane))
    }
    const factor = divide(coefficient, terms[position + 1]?.[1] ?? 1)
    if (factor === 1) continue
    const other = bank === PARAMETERS ? PARAMETERS + PLANES : PARAMETERS
    code.push(product(factor, bank, other))
    bank = other
  }
  for (let plane = 0; plane < PLANES; plane++)
    code.push(op.get(OUTPUT), op.get(bank + plane), op.store(plane * PLANE_BYTES))
  return code
}

/** Multiplies the planes in the bank `from`, and stores the result in the bank `to`. */
function product(factor: number, from: number, to: number): Code {
  const { shared, outputs } = xorProgram(factor)
  const get = (value: number): Code =>
    op.get(value < PLANES ? from + value : SHARED + value - PLANES)
  const sum = (values: readonly number[]): Code =>
    values.map((value, i) => (i === 0 ? get(value) : [get(value), op.xor]))
  return [
    shared.map((pair, i) => [sum(pair), op.set(SHARED + i)]),
    outputs.map((values, plane) => [sum(values), op.set(to + plane)]),
  ]
}
