/** The checks that keep a volume from being served with TLS settings that cannot work. */

import { isDeepStrictEqual } from 'node:util'
import { ManagementError } from '@ashlar/contract'
import { type Network, OptionError, parseOptions } from '@ashlar/core'
import { checkServerTls, TlsError } from '@ashlar/transport'
import { tlsOf, tlsOptions } from '@ashlar/formats'
import { isOn } from '../../model/volgen/switches.ts'
import { transportTls } from '../../model/volgen/tls.ts'
import type { Volume } from '../../model/volume/volume.ts'

const SWITCHES = ['server.ssl', 'client.ssl'] as const

/**
 * Returns the transport options that each server must check before the volume gets `options`, if
 * they change. Throws for a switch of a started volume: clients would lose their locks, and a
 * GlusterFS brick would go on serving cleartext.
 */
export function changedTls(
  volume: Volume,
  options: ReadonlyMap<string, string>,
): Record<string, string> | undefined {
  const switched = SWITCHES.find(key => isOn(volume.options, key) !== isOn(options, key))
  if (switched !== undefined && volume.status === 'started') {
    throw new ManagementError(
      'OPTION_REFUSED',
      `${switched} cannot be changed while volume ${volume.name} is started. Stop the volume first.`,
    )
  }
  const tls = transportTls(options)
  const same = switched === undefined && isDeepStrictEqual(tls, transportTls(volume.options))
  // Turning a switch off must work with broken files.
  const off = switched !== undefined && !isOn(options, switched)
  return same || off ? undefined : tls
}

/** Throws unless both switches are equal. Otherwise no client could connect. */
export function requireEqualSwitches({ name, options }: Volume): void {
  const [on, ...more] = SWITCHES.filter(key => isOn(options, key))
  if (on === undefined || more.length > 0) return
  const off = SWITCHES.find(key => key !== on)
  throw new ManagementError(
    'OPTION_INVALID',
    `Volume ${name} has ${on} on and ${off} off, so no client could connect. Set both or neither.`,
  )
}

/** Throws unless this server's files work with these transport options. */
export function checkLocalTls(options: Record<string, string>, network: Network): void {
  try {
    const tls = tlsOf(parseOptions(tlsOptions, new Map(Object.entries(options))), network)
    if (tls !== undefined) checkServerTls(tls)
  } catch (error) {
    if (!(error instanceof TlsError || error instanceof OptionError)) throw error
    throw new ManagementError('OPTION_INVALID', `TLS cannot be used: ${error.message}`)
  }
}
