/** Checks that SELinux lets the gateways use the FUSE mounts of their shares. */

import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { ShareProtocol } from '@ashlar/contract'
import { type Finding, ok, warning } from './finding.ts'

const BOOLEANS: Readonly<Record<ShareProtocol, string>> = {
  smb: 'samba_share_fusefs',
  nfs: 'ganesha_use_fusefs',
}

/** `protocols`: those of the pool's shares. Returns nothing unless SELinux is enforcing. */
export function checkSelinux(
  protocols: ReadonlySet<ShareProtocol>,
  selinuxfs = '/sys/fs/selinux',
): Finding[] {
  // A boolean's file holds its current value, and then its pending one.
  const valueOf = (...names: string[]): string | undefined => {
    const file = join(selinuxfs, ...names)
    return existsSync(file) ? readFileSync(file, 'utf8')[0] : undefined
  }
  if (valueOf('enforce') !== '1') return []
  return [...protocols].flatMap(protocol => {
    const name = BOOLEANS[protocol]
    const value = valueOf('booleans', name)
    if (value === undefined) return []
    if (value === '1') return ok('selinux', `${name} is on`)
    return warning(
      'selinux',
      `${name} is off, so this server cannot serve ${protocol.toUpperCase()} shares.`,
      `Run 'setsebool -P ${name} on'.`,
    )
  })
}
