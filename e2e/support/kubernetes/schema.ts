// Compares the driver's messages with the protobuf schemas that are compiled into kubelet.
import { inflateRawSync } from 'node:zlib'
import { type Message, Enumeration, SERVICES } from '@ashlar/csi'
import protobuf from 'protobufjs'
import descriptor from 'protobufjs/ext/descriptor/index.js'

const GZIP_HEADER = Buffer.from('1f8b08000000000002ff', 'hex')
/** The last field of a FileDescriptorProto. */
const SYNTAX = 'b\x06proto3'

/** Depending on its generator, Go code has a schema plain or gzipped. */
function* contentsOf(binary: Buffer): Generator<Buffer> {
  yield binary
  for (let at = 0; (at = binary.indexOf(GZIP_HEADER, at + 1)) >= 0;) {
    try {
      yield inflateRawSync(binary.subarray(at + GZIP_HEADER.length))
    } catch {
      // The bytes only resemble a header.
    }
  }
}

function schemaOf(binary: Buffer, name: string) {
  for (const bytes of contentsOf(binary)) {
    const at = bytes.indexOf(`.proto\x12${String.fromCharCode(name.length)}${name}`)
    if (at >= 0)
      return descriptor.FileDescriptorProto.decode(
        bytes.subarray(at + '.proto'.length, bytes.indexOf(SYNTAX, at)),
      ).toJSON()
  }
  throw new Error(`kubelet has no schema of ${name}`)
}

/** One line for each field and each enumerated value of ours, and the same lines by kubelet. */
export function describeFields(kubelet: Buffer): { ours: string[]; theirs: string[] } {
  const [ours, theirs]: string[][] = [[], []]
  const types = new Map()
  const index = (
    path: string,
    { messageType = [], nestedType = [], enumType = [], service = [] },
  ) => {
    for (const type of [...messageType, ...nestedType, ...enumType, ...service]) {
      types.set(`${path}.${type.name}`, type)
      index(`${path}.${type.name}`, type)
    }
  }
  for (const name of ['csi.v1', 'pluginregistration']) index(`.${name}`, schemaOf(kubelet, name))
  const named = (list, name: string) =>
    list.find(each => each.name === name || protobuf.util.camelCase(each.name) === name)

  // CSI 1.13 has replaced a volume's condition with its health, so a kubelet knows only one of
  // them.
  const hasHealth = named(types.get('.csi.v1.Node').method, 'NodeGetVolumeHealth') !== undefined
  const absent = hasHealth ? /^(volumeCondition|VOLUME_CONDITION)$/ : /VolumeHealth$|_HEALTH$/
  const known = <T>(table: Record<string, T>) =>
    Object.entries(table).filter(([name]) => !absent.test(name))

  const compare = (message, typeName: string): void => {
    for (const [name, [number, type, rule = 'optional']] of known<Message[string]>(message)) {
      const field = named(types.get(typeName).field, name)
      const target = types.get(field?.typeName)
      const kind =
        typeof type === 'string' ? type : type instanceof Enumeration ? 'enum' : 'message'
      const isMap =
        target?.options?.mapEntry === true &&
        target.field.every(each => each.type === 'TYPE_STRING')
      const form = isMap
        ? 'optional map'
        : `${field?.label} ${field?.type}`.replace(/[A-Z]+_/g, '').toLowerCase()
      ours.push(`${typeName}.${name} = ${number} ${rule} ${kind}`)
      theirs.push(`${typeName}.${name} = ${field?.number} ${form}`)
      if (kind === 'message') compare(type, field.typeName)
      for (const [key, value] of known(type instanceof Enumeration ? type.values : {})) {
        ours.push(`${key} = ${value}`)
        theirs.push(`${key} = ${named(target.value, key)?.number}`)
      }
    }
  }
  for (const [service, methods] of Object.entries(SERVICES)) {
    for (const [name, [request, reply]] of known<readonly [Message, Message]>(methods)) {
      const { inputType, outputType } = named(types.get(`.${service}`).method, name)
      compare(request, inputType)
      compare(reply, outputType)
    }
  }
  return { ours, theirs }
}
