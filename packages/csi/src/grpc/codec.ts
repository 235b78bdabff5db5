/** Protobuf messages as tables, from which their codecs and their types follow. */

import protobuf from 'protobufjs/light.js'

export class Enumeration {
  readonly values: Readonly<Record<string, number>>

  constructor(values: Readonly<Record<string, number>>) {
    this.values = values
  }
}

interface Scalars {
  string: string
  bool: boolean
  /** Rounded beyond 2^53. */
  int64: number
  map: Readonly<Record<string, string>>
}

export interface Message {
  readonly [field: string]: readonly [
    number: number,
    type: keyof Scalars | Enumeration | Message,
    rule?: 'repeated',
  ]
}

type Value<T, Nested> = T extends keyof Scalars
  ? Scalars[T]
  : T extends Enumeration
    ? number
    : Nested

/** An absent scalar has its default, and an absent message is null. */
export type Received<M> = {
  readonly [F in keyof M]: M[F] extends readonly [number, infer T, 'repeated']
    ? readonly Value<T, Received<T>>[]
    : M[F] extends readonly [number, infer T]
      ? Value<T, Received<T> | null>
      : never
}

export type Sent<M> = {
  readonly [F in keyof M]?: M[F] extends readonly [number, infer T, 'repeated']
    ? readonly Value<T, Sent<T>>[]
    : M[F] extends readonly [number, infer T]
      ? Value<T, Sent<T> | null>
      : never
}

export interface Codec {
  readonly encode: (value: object) => Buffer
  /** Skips the fields that the table lacks. */
  readonly decode: (bytes: Buffer) => object
}

export function codecOf(message: Message): Codec {
  const type = protobuf.Root.fromJSON({ nested: { Top: describe(message) } }).lookupType('Top')
  return {
    encode: value => Buffer.from(type.encode(value).finish()),
    decode: bytes => type.toObject(type.decode(bytes), { longs: Number, defaults: true }),
  }
}

function describe(message: Message): protobuf.IType {
  const fields: Record<string, protobuf.IField | protobuf.IMapField> = {}
  const nested: Record<string, protobuf.IType> = {}
  for (const [name, [id, type, rule]] of Object.entries(message)) {
    const field = { id, ...(rule && { rule }) }
    if (type === 'map') fields[name] = { id, keyType: 'string', type: 'string' }
    else if (typeof type === 'string') fields[name] = { ...field, type }
    else if (type instanceof Enumeration) fields[name] = { ...field, type: 'int32' }
    else {
      nested[`Field${id}`] = describe(type)
      fields[name] = { ...field, type: `Field${id}` }
    }
  }
  return { fields, nested }
}
