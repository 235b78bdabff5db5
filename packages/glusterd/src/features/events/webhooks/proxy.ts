/** Chooses the proxy of an HTTPS request by `https_proxy` and `no_proxy`, as curl reads them. */

import { isIP } from 'node:net'
import { inSubnet } from '@ashlar/transport'

/** Throws for a malformed variable, without quoting it: it may have a password. */
export function proxyFor(target: URL, environment = process.env): URL | undefined {
  const variable = (name: string): string =>
    environment[name] || environment[name.toUpperCase()] || ''
  const proxy = variable('https_proxy').trim()
  if (target.protocol !== 'https:' || proxy === '') return undefined
  const exceptions = variable('no_proxy')
    .toLowerCase()
    .split(/[\s,]+/)
  if (exceptions.some(entry => matches(entry, target))) return undefined
  const url = proxy.includes('://') ? proxy : `http://${proxy}`
  if (/^https?:/i.test(url) && URL.canParse(url)) return new URL(url)
  throw new Error("glusterd's https_proxy is not a URL such as http://proxy.example.com:3128")
}

/** An entry is `*`, a domain with its subdomains, an address or a subnet. */
function matches(entry: string, { host, hostname }: URL): boolean {
  if (entry === '*' || entry === host) return true
  const address = hostname.replace(/^\[|\]$/g, '')
  if (isIP(address) === 0)
    return entry !== '' && `.${hostname}`.endsWith(entry.replace(/^\*?\.?/, '.'))
  const [, network = '', bits] = /^([^/]+)(?:\/(\d+))?$/.exec(entry) ?? []
  return inSubnet(address, network, bits)
}
