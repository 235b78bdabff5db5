/**
 * A minimal WebAssembly assembler: the instructions that the kernels use, and a module of functions
 * over one imported memory. Encoding: WebAssembly Core Specification 2.0, chapter 5.
 */

/** Bytes, nested freely. They are flattened once, when a length is needed. */
export type Code = readonly (number | Code)[]

/** The part of the JavaScript API in use. TypeScript declares it only in its DOM library. */
declare const WebAssembly: {
  Memory: new (limits: { initial: number; maximum: number }) => Memory
  Module: new (bytes: Uint8Array) => object
  Instance: new (module: object, imports: object) => { exports: Record<string, WasmFunction> }
}

export interface Memory {
  readonly buffer: ArrayBuffer
}

export type WasmFunction = (...parameters: number[]) => void

const PAGE_BYTES = 65_536
const I32 = 0x7f
const V128 = 0x7b
const SIMD = 0xfd
const END = 0x0b
/** Alignment hint of a vector access, as a power of two. */
const ALIGN = 4

function unsigned(value: number): Code {
  return value < 0x80 ? [value] : [(value & 0x7f) | 0x80, unsigned(value >>> 7)]
}

/** Signed LEB128 of a value that is not negative. */
function signed(value: number): Code {
  return value < 0x40 ? [value] : [(value & 0x7f) | 0x80, signed(value >>> 7)]
}

function vector(items: readonly Code[]): Code {
  return [unsigned(items.length), items]
}

function flatten(code: Code, bytes: number[] = []): number[] {
  for (const item of code) {
    if (typeof item === 'number') bytes.push(item)
    else flatten(item, bytes)
  }
  return bytes
}

function sized(code: Code): Code {
  const bytes = flatten(code)
  return [unsigned(bytes.length), bytes]
}

function name(text: string): Code {
  return sized([...Buffer.from(text)])
}

export const op = {
  get: (local: number): Code => [0x20, unsigned(local)],
  set: (local: number): Code => [0x21, unsigned(local)],
  constant: (value: number): Code => [0x41, signed(value)],
  add: [0x6a] as Code,
  and: [0x71] as Code,
  lessThan: [0x49] as Code,
  load: (offset: number): Code => [SIMD, 0x00, ALIGN, unsigned(offset)],
  store: (offset: number): Code => [SIMD, 0x0b, ALIGN, unsigned(offset)],
  xor: [SIMD, 0x51] as Code,
  /** Runs `body`, and repeats it while `condition` leaves a value other than zero. */
  doWhile: (body: Code, condition: Code): Code => [0x03, 0x40, body, condition, 0x0d, 0, END],
}

/** A memory of fixed size: growing it would detach every view. */
export function createMemory(bytes: number): Memory {
  const pages = Math.ceil(bytes / PAGE_BYTES)
  return new WebAssembly.Memory({ initial: pages, maximum: pages })
}

/** Compiles functions of one signature. The locals are the i32 parameters, then the vectors. */
export function compile(
  memory: Memory,
  locals: { readonly parameters: number; readonly vectors: number },
  bodies: readonly Code[],
): WasmFunction[] {
  const section = (id: number, items: readonly Code[]): Code => [id, sized(vector(items))]
  const parameters = vector(Array.from({ length: locals.parameters }, () => [I32]))
  const declared = vector([[unsigned(locals.vectors), V128]])
  const types = bodies.map(() => [0])
  const names = bodies.map((_, index) => [name(String(index)), 0x00, unsigned(index)])
  const code = bodies.map(body => sized([declared, body, END]))
  const bytes = Uint8Array.from(
    flatten([
      ...Buffer.from('\0asm\x01\0\0\0', 'latin1'),
      section(1, [[0x60, parameters, 0]]),
      section(2, [[name('env'), name('memory'), 0x02, 0x00, 0]]),
      section(3, types),
      section(7, names),
      section(10, code),
    ]),
  )
  const { exports } = new WebAssembly.Instance(new WebAssembly.Module(bytes), { env: { memory } })
  return bodies.map((_, index) => exports[String(index)] as WasmFunction)
}
