/**
 * Checks a certificate chain by GlusterFS's rules, which differ from Node's: the number of
 * intermediate authorities is limited, and neither the purpose nor the host name is checked.
 */

import type { X509Certificate } from 'node:crypto'
import { systemClock } from '@ashlar/core'
import { isVersion1 } from './der.ts'

export interface Trust {
  readonly authorities: readonly X509Certificate[]
  /** The file of `authorities`, for messages. */
  readonly file: string
  /** Maximum number of intermediate authorities. */
  readonly depth: number
}

/** The first common name of the subject; '' if it has none. */
export function commonName(certificate: X509Certificate): string {
  const names = certificate.toLegacyObject().subject?.CN as string | string[] | undefined
  return (Array.isArray(names) ? names[0] : names) ?? ''
}

export function describe(certificate: X509Certificate): string {
  return `the certificate of ${JSON.stringify(commonName(certificate))}`
}

export function validityProblem(certificate: X509Certificate): string | undefined {
  const { validFrom, validTo } = certificate
  const now = systemClock.wall().sec * 1000
  if (now > Date.parse(validTo)) return `${describe(certificate)} expired on ${validTo}`
  if (now < Date.parse(validFrom)) return `${describe(certificate)} is not valid until ${validFrom}`
  return undefined
}

/** Why `leaf` does not lead to a trusted root, with the help of `intermediates`. */
export function chainProblem(
  leaf: X509Certificate,
  intermediates: readonly X509Certificate[],
  { authorities, file, depth }: Trust,
): string | undefined {
  const candidates = [...authorities, ...intermediates]
  let current = leaf
  for (let issuers = 0; issuers <= Math.min(depth + 1, candidates.length); issuers++) {
    const subject = current
    const problem = validityProblem(subject)
    if (problem !== undefined) return problem
    const isRoot = subject.subject === subject.issuer && subject.verify(subject.publicKey)
    if (isRoot && authorities.some(each => each.raw.equals(subject.raw))) return undefined
    const signers = isRoot ? [] : candidates.filter(each => hasSigned(each, subject, authorities))
    // A renewed authority may be listed beside its expired certificate.
    const issuer = signers.find(each => validityProblem(each) === undefined) ?? signers[0]
    if (issuer === undefined) return `${describe(leaf)} is not signed by an authority in ${file}`
    current = issuer
  }
  return `${describe(leaf)} has more intermediate authorities than the depth of ${depth} allows`
}

export function hasSigned(
  issuer: X509Certificate,
  subject: X509Certificate,
  authorities: readonly X509Certificate[],
): boolean {
  // A trusted root of X.509 version 1 has no extension that marks it as an authority.
  const entitled = issuer.ca || (authorities.includes(issuer) && isVersion1(issuer))
  return entitled && subject.checkIssued(issuer) && subject.verify(issuer.publicKey)
}
