/** What root may do in this process. A container can withhold capabilities and ids from it. */

import { readFileSync } from 'node:fs'
import { native } from './ffi.ts'

/** CAP_CHOWN and CAP_FOWNER, of linux/capability.h. */
const OWNER_CAPABILITIES = (1n << 0n) | (1n << 3n)
/** The map of the initial user namespace; see user_namespaces(7). */
const ALL_IDS = /^\s*0\s+0\s+4294967295\s*$/

const capgetCall = native('int capget(void *, void *)')
const CAPABILITY_VERSION_3 = 0x2008_0522
const capgetHeader = Buffer.allocUnsafeSlow(8)
const capgetSets = Buffer.allocUnsafeSlow(24)

/** Capabilities 0 to 31 of a thread's effective set, by capget(2). 0 if the thread has exited. */
export function effectiveCapabilities(thread: number): number {
  capgetHeader.writeUInt32LE(CAPABILITY_VERSION_3, 0)
  capgetHeader.writeUInt32LE(thread, 4)
  return capgetCall(capgetHeader, capgetSets) === 0 ? capgetSets.readUInt32LE(0) : 0
}

/** True if the process can give any file any owner, mode and times. False if /proc does not show it. */
export function maySetAnyAttributes(): boolean {
  const read = (name: string): string => readFileSync(`/proc/self/${name}`, 'latin1')
  try {
    const effective = BigInt(`0x${/^CapEff:\s*(\w+)/m.exec(read('status'))?.[1] ?? 0}`)
    if ((effective & OWNER_CAPABILITIES) !== OWNER_CAPABILITIES) return false
    return ALL_IDS.test(read('uid_map')) && ALL_IDS.test(read('gid_map'))
  } catch {
    return false
  }
}
