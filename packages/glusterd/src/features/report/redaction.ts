/**
 * Keeps credentials out of a report, in two ways: the definition's own secrets are masked wherever they
 * occur, and so is any text that has the form of a credential.
 */

import type { Definition } from '../../model/definition/definition.ts'
import { isSecretName, MASK, maskUrls } from '../shared/secrets.ts'

/** Beyond `isSecretName`: private keys, the hashes of tokens, a volume's login, and URLs with a credential. */
const SECRET_MEMBERS = /^(key|hash|username|url)$/
/** A shorter secret would mask ordinary words. */
const SECRET_LENGTH_MIN = 4
const FORMS: readonly (readonly [RegExp, string])[] = [
  [
    /-----BEGIN [A-Z ]*PRIVATE KEY-----(?:[\w+/=\s,:]|\\[nr]|-(?!-))*(?:-----END [A-Z ]*-----)?/g,
    MASK,
  ],
  // The rest of a key whose beginning has been cut off.
  [/^[A-Za-z\d+/]{64}$/gm, MASK],
  [/\bashlar_[\w-]{40,}/g, MASK],
  [/\b(Bearer|Basic) [\w.+/=-]{8,}/g, `$1 ${MASK}`],
  // Both keep JSON valid.
  [/((?:passw|secret|token)[\w.-]{0,64}(?:"?: ?|=)")(?:[^"\\\n]|\\.)*"/gi, `$1${MASK}"`],
  [/((?:passw|secret|token)[\w.-]{0,64}(?:=|: ))(?:[^\s"\\]|\\\S)+/gi, `$1${MASK}`],
  [/(option \S{0,256}(?:passw|secret|token)\S{0,64} )\S+/gi, `$1${MASK}`],
]

export class Redaction {
  /** The definition as JSON, without its secrets. */
  readonly definition: unknown
  readonly #secrets = new Set<string>()

  /** Without a definition, only the forms of credentials are known. */
  constructor(definition?: Definition) {
    if (definition === undefined) return
    const sections = [...definition.sections].map(
      ([name, text]) => [name, JSON.parse(text)] as const,
    )
    this.definition = this.#masked('', { ...definition, sections: new Map(sections) })
  }

  apply(text: string): string {
    // The longest first, in case one contains another.
    const secrets = [...this.#secrets].sort((a, b) => b.length - a.length)
    const known = secrets.reduce((rest, secret) => rest.replaceAll(secret, MASK), text)
    return FORMS.reduce((rest, [form, mask]) => rest.replace(form, mask), maskUrls(known))
  }

  #masked(name: string, value: unknown): unknown {
    if (typeof value === 'string') {
      if (!isSecretName(name) && !SECRET_MEMBERS.test(name)) return value
      // A URL may have been typed without its scheme, and any secret as a part of a request's path.
      for (const secret of [value, value.replace(/^https?:\/\//, '')]) {
        if (secret.length < SECRET_LENGTH_MIN) continue
        this.#secrets.add(secret).add(JSON.stringify(secret).slice(1, -1))
        this.#secrets.add(encodeURIComponent(secret.toWellFormed()))
      }
      return MASK
    }
    if (Array.isArray(value)) {
      // Options are also stored as pairs.
      const [key] = value as unknown[]
      const isOption = value.length === 2 && typeof key === 'string' && isSecretName(key)
      return value.map((item, n) => this.#masked(isOption && n === 1 ? key : '', item))
    }
    if (typeof value !== 'object' || value === null) return value
    const members =
      value instanceof Map ? [...(value as Map<string, unknown>)] : Object.entries(value)
    return Object.fromEntries(members.map(([key, member]) => [key, this.#masked(key, member)]))
  }
}
