/**
 * The replies to glusterd's brick operations STATUS and NODE_STATUS, with GlusterFS's keys
 * (glusterfsd/src/glusterfsd-mgmt.c).
 *
 * A graph has one inode table for all clients, which is reported as that of the first connection.
 * Lists are truncated at a limit, but their counts are complete. Ashlar adds keys for the client of
 * a call and of an fd table, and for Node's memory usage.
 */

import {
  Dict,
  gfidText,
  type InodeList,
  type InodeTable,
  S_IFBLK,
  S_IFCHR,
  S_IFDIR,
  S_IFIFO,
  S_IFLNK,
  S_IFREG,
  S_IFSOCK,
} from '@ashlar/core'
import { allocatorStatistics } from '@ashlar/sys'
import type { PendingCall, ServedClient } from '@ashlar/brick'

/** Values of the request's key `cmd` (rpc/xdr/src/cli1-xdr.x `gf_cli_status_type`). */
export const StatusCommand = {
  MEM: 0x1,
  CLIENTS: 0x2,
  INODE: 0x4,
  FD: 0x8,
  CALLPOOL: 0x10,
  /** Has the same reply as CLIENTS; the caller counts the names. */
  CLIENT_LIST: 0x80,
} as const
/** `GF_CLI_STATUS_MASK`. The other bits select the target. */
const COMMAND_MASK = 0xff

/** Maximum number of inodes reported per list, oldest first. */
export const INODES_LISTED_MAX = 1_000
/** Maximum number of open files reported, for all clients together. */
export const FDS_LISTED_MAX = 4_000
/** Maximum number of calls reported, oldest first within each connection. */
export const CALLS_LISTED_MAX = 1_000

/** The state to report, of a process or one of its volumes. */
export interface StatusSource {
  readonly inodes: InodeTable | undefined
  readonly clients: Iterable<ServedClient>
  readonly calls: Iterable<PendingCall>
}

/** Builds the reply. Undefined for an unknown command. */
export function statusOperation(command: number, source: StatusSource): Dict | undefined {
  const output = new Dict()
  switch (command & COMMAND_MASK) {
    case StatusCommand.MEM:
      writeMemory(output)
      break
    case StatusCommand.CLIENTS:
    case StatusCommand.CLIENT_LIST:
      writeClients(output, source.clients)
      break
    case StatusCommand.INODE:
      writeInodes(output, source)
      break
    case StatusCommand.FD:
      writeFds(output, source.clients)
      break
    case StatusCommand.CALLPOOL:
      writeCalls(output, source.calls)
      break
    default:
      return undefined
  }
  return output
}

/**
 * Reports malloc's and Node's statistics. Like a GlusterFS 10.3 brick, it lists no memory pools.
 */
function writeMemory(output: Dict): void {
  for (const [member, value] of Object.entries(allocatorStatistics() ?? {})) {
    output.setUint(`mallinfo.${member}`, value)
  }
  for (const [kind, bytes] of Object.entries(process.memoryUsage())) {
    output.setUint(`node.${kind}`, bytes)
  }
}

function writeClients(output: Dict, clients: Iterable<ServedClient>): void {
  let count = 0
  for (const { subdirectory = '', ...client } of clients) {
    const { hostname, name, certificateName, opVersion, bytesRead, bytesWritten } = client
    const key = `client${count++}`
    output
      .setString(`${key}.hostname`, hostname)
      .setUint(`${key}.bytesread`, bytesRead)
      .setUint(`${key}.byteswrite`, bytesWritten)
      .setUint(`${key}.opversion`, opVersion)
      .setString(`${key}.name`, name)
    if (subdirectory !== '') output.setString(`${key}.subdirectory`, subdirectory)
    if (certificateName !== undefined) output.setString(`${key}.certificate`, certificateName)
  }
  output.setInt('clientcount', count)
}

function writeInodes(output: Dict, { inodes, clients }: StatusSource): void {
  output.setInt('conncount', [...clients].length)
  if (inodes === undefined) return
  const key = 'conn0.itable'
  output
    .setUint(`${key}.lru_limit`, inodes.lruLimit)
    .setUint(`${key}.active_size`, inodes.active.size)
    .setUint(`${key}.lru_size`, inodes.lru.size)
    .setUint(`${key}.purge_size`, inodes.purge.size)
  for (const list of [inodes.active, inodes.lru, inodes.purge]) writeInodeList(output, key, list)
}

function writeInodeList(output: Dict, table: string, list: InodeList): void {
  let count = 0
  for (const { gfid, nlookup, ref, type } of list) {
    if (count === INODES_LISTED_MAX) return
    const key = `${table}.${list.name}${count++}`
    output
      .setString(`${key}.gfid`, gfidText(gfid))
      .setUint(`${key}.nlookup`, nlookup)
      .setUint(`${key}.ref`, ref)
      .setUint(`${key}.ia_type`, IA_TYPES.get(type) ?? IA_INVAL)
  }
}

/** An fd table belongs to one session, so its refcount is always 1. */
function writeFds(output: Dict, clients: Iterable<ServedClient>): void {
  let connections = 0
  let room = FDS_LISTED_MAX
  for (const { hostname, name, fds } of clients) {
    const key = `conn${connections++}.fdtable`
    output
      .setString(`${key}.hostname`, hostname)
      .setString(`${key}.name`, name)
      .setInt(`${key}.refcount`, 1)
      .setUint(`${key}.maxfds`, fds.max)
      .setInt(`${key}.firstfree`, fds.firstFree)
      .setInt(`${key}.openfds`, fds.size)
    if (fds.size === 0) continue
    for (const [number, fd] of fds) {
      if (room === 0) break
      room -= 1
      output
        .setInt(`${key}.fdentry${number}.pid`, fd.pid)
        .setInt(`${key}.fdentry${number}.refcount`, fd.references)
        .setInt(`${key}.fdentry${number}.flags`, fd.flags)
    }
  }
  output.setInt('conncount', connections)
}

/** Each call has one frame: the translator that received it, and the fop that it was wound to. */
function writeCalls(output: Dict, calls: Iterable<PendingCall>): void {
  let count = 0
  for (const { client, uid, gid, pid, unique, translator, call } of calls) {
    const key = `callpool.stack${count++}`
    if (count > CALLS_LISTED_MAX) continue
    output
      .setUint(`${key}.uid`, uid)
      .setUint(`${key}.gid`, gid)
      .setInt(`${key}.pid`, pid)
      .setUint(`${key}.unique`, unique)
      .setInt(`${key}.count`, 1)
      .setString(`${key}.client`, client)
      .setString(`${key}.frame1.translator`, translator)
      .setInt(`${key}.frame1.complete`, 0)
      .setString(`${key}.frame1.windto`, call)
  }
  output.setInt('callpool.count', count)
}

/** libglusterfs/src/glusterfs/iatt.h `ia_type_t`. */
const IA_INVAL = 0
const IA_TYPES: ReadonlyMap<number, number> = new Map([
  [S_IFREG, 1],
  [S_IFDIR, 2],
  [S_IFLNK, 3],
  [S_IFBLK, 4],
  [S_IFCHR, 5],
  [S_IFIFO, 6],
  [S_IFSOCK, 7],
])
