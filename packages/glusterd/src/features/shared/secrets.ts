/** Masks the secrets in a JSON value, for the audit log and for read-only callers. */

export const MASK = '********'
/** Of a property, or of an option such as `user.backup-password`. */
const SECRET_NAME = /passw|secret|token/i
/** A webhook's URL may hold credentials anywhere after its host. */
const URL_WITH_SECRETS = /^(https?:\/\/)(?:[^/?#]*@)?([^/?#]*).*$/is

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
