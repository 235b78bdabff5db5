/**
 * The fields of certificates and revocation lists that Node does not expose (RFC 5280, 4.1 and 5.1).
 * OpenSSL has parsed the input before, so it is well formed.
 */

import type { X509Certificate } from 'node:crypto'

const INTEGER = 0x02
const SEQUENCE = 0x30

interface Element {
  readonly tag: number
  readonly content: Buffer
}

function elementsOf(bytes: Buffer = Buffer.alloc(0)): Element[] {
  const elements: Element[] = []
  for (let at = 0; at + 1 < bytes.length;) {
    const first = bytes.readUInt8(at + 1)
    const start = at + 2 + (first < 0x80 ? 0 : first & 0x7f)
    const length =
      first < 0x80
        ? first
        : bytes.subarray(at + 2, start).reduce((sum, byte) => sum * 256 + byte, 0)
    elements.push({ tag: bytes.readUInt8(at), content: bytes.subarray(start, start + length) })
    at = start + length
  }
  return elements
}

function signedFields(der: Buffer): Element[] {
  return elementsOf(elementsOf(elementsOf(der)[0]?.content)[0]?.content)
}

/** In both structures these begin with the algorithm and the issuer. */
function sequencesOf(fields: readonly Element[]): Buffer[] {
  return fields.filter(({ tag }) => tag === SEQUENCE).map(({ content }) => content)
}

function keyOf(issuer: Buffer | undefined, fields: readonly Element[]): string {
  const serial = fields.find(({ tag }) => tag === INTEGER)?.content
  return `${issuer?.toString('hex')}:${serial?.toString('hex')}`
}

/** Version 1 omits the version, so that the serial number comes first. */
export function isVersion1({ raw }: X509Certificate): boolean {
  return signedFields(raw)[0]?.tag === INTEGER
}

/** The issuer and the serial number. */
export function serialKey({ raw }: X509Certificate): string {
  const fields = signedFields(raw)
  return keyOf(sequencesOf(fields)[1], fields)
}

/** The `serialKey` of each certificate in a revocation list. */
export function revokedKeys(pem: string): string[] {
  const der = Buffer.from(pem.replace(/-----[^-]+-----/g, ''), 'base64')
  const [, issuer, entries] = sequencesOf(signedFields(der))
  return elementsOf(entries).map(({ content }) => keyOf(issuer, elementsOf(content)))
}
