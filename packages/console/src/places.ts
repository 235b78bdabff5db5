/** `HOST:/PATH`, as operators write bricks and storage. */

import type { BrickPlaceView } from '@ashlar/contract'

export function placeName({ host, path }: BrickPlaceView): string {
  return `${host}:${path}`
}

/** Throws an Error that names the text if it is not `HOST:/PATH`. */
export function parsePlace(text: string): BrickPlaceView {
  const name = text.trim()
  // The host may be an IPv6 address, and the path may contain colons.
  const colon = name.indexOf(':/')
  if (colon < 1) throw new Error(`“${name}” does not have the form HOST:/PATH.`)
  return { host: name.slice(0, colon), path: name.slice(colon + 1) }
}

/** A place ends with its line, or where the next begins, as in the words of a pasted command. */
export function parsePlaces(text: string): BrickPlaceView[] {
  return text
    .split(/\n|(?<![\s,;])[\s,;]+(?=[^\s,;/]+:\/)/)
    .filter(line => line.trim() !== '')
    .map(parsePlace)
}

/** The entries of a typed list of addresses, subnets and host names. */
export function parseHosts(text: string): string[] {
  return text.split(/[\s,]+/).filter(host => host !== '')
}
