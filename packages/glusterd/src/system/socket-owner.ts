/** The user that owns the other end of a TCP connection within this machine (proc_net(5)). */

import { readFileSync } from 'node:fs'
import { endianness } from 'node:os'
import type { TcpAddress } from '@ashlar/core'
import { plainAddress } from './addresses.ts'

const TABLES = ['/proc/net/tcp', '/proc/net/tcp6']
/** The kernel lists a closed socket with uid 0, so only this state counts. */
const ESTABLISHED = '01'
/** A table is read in pieces, and can skip a row when other sockets close meanwhile. */
const READS_MAX = 3

/** The uid of the socket at `caller` that is connected to `callee`; undefined if there is none. */
export function socketOwner(caller: TcpAddress, callee: TcpAddress): number | undefined {
  const port = `:${caller.port.toString(16).toUpperCase().padStart(4, '0')} `
  for (let reads = 0; reads < READS_MAX; reads++) {
    for (const table of TABLES) {
      for (const row of rowsOf(table).filter(each => each.includes(port))) {
        const [, local = '', remote = '', state, , , , uid, , inode] = row.trim().split(/\s+/)
        const isOpen = state === ESTABLISHED && inode !== '0'
        if (isOpen && isAddress(local, caller) && isAddress(remote, callee)) return Number(uid)
      }
    }
  }
  return undefined
}

function rowsOf(table: string): string[] {
  try {
    return readFileSync(table, 'latin1').split('\n')
  } catch {
    // A machine without IPv6 has no second table.
    return []
  }
}

/** `text` is `HOST:PORT` in hexadecimal. The host is in words of 32 bits, in the CPU's byte order. */
function isAddress(text: string, { host, port }: TcpAddress): boolean {
  const [words = '', listedPort = ''] = text.split(':')
  const bytes = Buffer.from(words, 'hex')
  if (endianness() === 'LE') bytes.swap32()
  const hex = bytes.toString('hex')
  const isIPv4 = bytes.length === 4 || hex.startsWith(`${'0'.repeat(20)}ffff`)
  const listed = isIPv4 ? bytes.subarray(-4).join('.') : hex.replace(/.{4}(?!$)/g, '$&:')
  return Number.parseInt(listedPort, 16) === port && plainAddress(listed) === plainAddress(host)
}
