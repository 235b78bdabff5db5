/** Masks the secrets in a JSON value or a text, for logs, reports and read-only callers. */

import { unescape } from 'node:querystring'

export const MASK = '********'
/** Of a property, or of an option such as `user.backup-password`. */
const SECRET_NAME = /passw|secret|token/i
/** A webhook's URL may hold credentials anywhere after its host. */
const URL_WITH_SECRETS = /^(https?:\/\/)(?:[^/?#]*@)?([^/?#]*).*$/is
/** In a text, also percent-encoded. A match ends before a quotation mark, so that JSON stays valid. */
const URL_IN_TEXT =
  /(https?(?::\/\/|%3A%2F%2F)[^\s"\\]{1,512}?)(?:[/?#]|%2F|%3F)(?:[^\s"\\]|\\\\)+/gi
const LOGIN_IN_URL = /(\w:\/\/)[^\s"/@]{1,512}@/g
/** A host and a path, after any scheme or none. Neither a subnet, a brick nor an absolute path matches. */
const TYPED_URL = /((?:^|[\s"<=,]|\/\/)[\w.-]{1,253}(?:\.[a-z]{2,63}|:\d+))\/(?:[^\s"\\]|\\.)+/gi
/** Shorter parts of a URL are no credential, and would mask ordinary words. */
const URL_PART = /[\w-]{4,}/g

export function isSecretName(name: string): boolean {
  return SECRET_NAME.test(name)
}

/** Returns a copy. */
export function maskSecrets(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(maskSecrets)
  if (typeof value !== 'object' || value === null) return value
  const isSecretOption = 'key' in value && isSecretName(String(value.key))
  const masked = (name: string, member: unknown): unknown => {
    if (typeof member !== 'string') return maskSecrets(member)
    if (isSecretName(name) || (name === 'value' && isSecretOption)) return MASK
    return name === 'url' ? maskedUrl(member) : member
  }
  return Object.fromEntries(Object.entries(value).map(([name, each]) => [name, masked(name, each)]))
}

/** A mistyped URL is refused, but its request is logged, and has the same credentials. */
function maskedUrl(url: string): string {
  return URL_WITH_SECRETS.test(url) ? url.replace(URL_WITH_SECRETS, `$1$2/${MASK}`) : MASK
}

/** Leaves only the scheme and the host of each URL in a text. */
export function maskUrls(text: string): string {
  return text.replace(LOGIN_IN_URL, `$1${MASK}@`).replace(URL_IN_TEXT, `$1/${MASK}`)
}

/** As `maskUrls`, for a caller's input, in which a URL may lack its scheme. */
export function maskTypedUrls(text: string): string {
  return maskUrls(text).replace(TYPED_URL, `$1/${MASK}`)
}

/** Masks the URLs among the parameters in a request's path and query. */
export function maskRequestUrl(url: string): string {
  return maskUrls(
    url.replace(/[^/?&=]+/g, encoded => {
      const typed = unescape(encoded)
      return maskTypedUrls(typed) === typed ? encoded : MASK
    }),
  )
}

/** Masks each word of the text that occurs in the URL's path or query. */
export function maskPartsOf(url: string, text: string): string {
  const { pathname, search } = new URL(url)
  const parts = new Set(unescape(pathname + search).match(URL_PART))
  return unescape(text).replace(URL_PART, word => (parts.has(word) ? MASK : word))
}
