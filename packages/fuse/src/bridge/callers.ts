/**
 * Callers: the credentials of a request. The kernel supplies uid, gid and pid; supplementary groups
 * are read from /proc and cached. Privileges are not cached, because a thread gains and drops them
 * under the same ids.
 */

import {
  type Clock,
  type Ctx,
  ID_RANGES_MAX,
  type IdRange,
  Privilege,
  type Privileges,
} from '@ashlar/core'
import * as sys from '@ashlar/sys'
import { Opcode } from '../protocol/constants.ts'
import { isKilled } from './killed.ts'
import type { FullBridgeOptions } from './options.ts'
import type { Request } from './request.ts'

/** Size of the group cache, in processes. The oldest entry is evicted first. */
const PROCESSES_MAX = 4096
const STATUS_BYTES = 8192
const AFTER_GROUPS = /\nGroups:.*\n/
const FS_UID = /\nUid:(?:\s+\d+){3}\s+(\d+)/
const FILE_PRIVILEGES =
  Privilege.CHOWN | Privilege.DAC_OVERRIDE | Privilege.DAC_READ_SEARCH | Privilege.FOWNER
const PROCESS_ID = /\nTgid:\s*(\d+)/
/** /proc/PID/syscall of fcntl(2) with F_OFD_SETLKW, which is 38 (asm-generic/fcntl.h). */
const OFD_WAIT = /^\d+ 0x[\da-f]+ 0x26 /
const NO_GROUPS: readonly number[] = []

interface Known {
  readonly uid: number
  readonly gid: number
  readonly groups: readonly number[]
  /** The id of the thread's process, or 0. */
  readonly process: number
  /** See `#isNamespaceOwner`. */
  isNamespaceOwner: boolean | undefined
  readonly until: number
}

export class Callers {
  readonly #clock: Clock
  readonly #options: FullBridgeOptions
  readonly #known = new Map<number, Known>()
  readonly #status = Buffer.allocUnsafeSlow(STATUS_BYTES)
  /** A mount passes on no privilege that it lacks itself. Only outside user namespaces does it read absolute id maps. */
  readonly #passesPrivileges = sys.geteuid() === 0 && sys.maySetAnyAttributes()

  constructor(clock: Clock, options: FullBridgeOptions) {
    this.#clock = clock
    this.#options = options
  }

  /** The context of a request's fops. */
  ctx(request: Request, lkOwner = '', signal?: AbortSignal): Ctx {
    const { uidMapRoot, clientPid } = this.#options
    const uid = request.uid === uidMapRoot ? 0 : request.uid
    const ctx: Ctx = {
      uid,
      gid: request.gid,
      groups: this.groupsOf(request),
      pid: clientPid ?? request.pid,
      lkOwner,
      client: '',
      time: undefined,
      signal,
      priority: 'client',
      lazy: false,
      guard: undefined,
    }
    const privileges = uid === 0 ? undefined : this.#privilegesOf(request)
    return privileges === undefined ? ctx : { privileges, ...ctx }
  }

  /**
   * Costs an ordinary user one system call for each request. Reads and writes were checked at their
   * open.
   */
  #privilegesOf({ opcode, pid, uid }: Request): Privileges | undefined {
    if (!this.#passesPrivileges || pid === 0 || opcode === Opcode.READ || opcode === Opcode.WRITE)
      return undefined
    const relevant = FILE_PRIVILEGES | (opcode === Opcode.SETXATTR ? Privilege.SETFCAP : 0)
    let effective = (sys.effectiveCapabilities(pid) & relevant) >>> 0
    if (effective === 0 && !this.#isNamespaceOwner(pid, uid)) return undefined
    // A thread that acts with another user's credentials, as nfsd does, shows its own capabilities.
    if (Number(FS_UID.exec(this.#read(pid, 'status'))?.[1]) !== uid)
      effective = this.#isNamespaceOwner(pid, uid) ? relevant >>> 0 : 0
    if (effective === 0) return undefined
    const uids = parseIdMap(this.#read(pid, 'uid_map'))
    return { effective, uids, gids: parseIdMap(this.#read(pid, 'gid_map')) }
  }

  /**
   * True if a range of the thread's user namespace begins with `uid`, as one does with its root and
   * with its creator. A rootless overlayfs sends every request with that user's credentials, and
   * /proc does not show them (Documentation/filesystems/overlayfs.rst). The kernel has checked the
   * request against the real ones.
   */
  #isNamespaceOwner(pid: number, uid: number): boolean {
    const known = this.#known.get(pid)
    if (known === undefined) return false
    known.isNamespaceOwner ??= parseIdMap(this.#read(pid, 'uid_map')).some(
      ([first]) => first === uid,
    )
    return known.isNamespaceOwner
  }

  /**
   * FUSE sends a request for an OFD lock like one for a process's lock, but the thread's system
   * call differs. Also true while the thread has not begun to sleep, so that the caller asks again.
   */
  mayWaitForOfdLock(pid: number): boolean {
    const call = this.#read(pid, 'syscall')
    return call.startsWith('running') || OFD_WAIT.test(call)
  }

  /** `pid` 0 is the kernel itself (read-ahead, write-back), which needs only the primary group. */
  groupsOf({ pid, uid, gid }: Pick<Request, 'pid' | 'uid' | 'gid'>): readonly number[] {
    const { gidTimeout } = this.#options
    if (pid === 0) return [gid]
    if (gidTimeout < 0) return NO_GROUPS
    const now = this.#clock.monotonic()
    const known = this.#known.get(pid)
    if (known !== undefined && known.uid === uid && known.gid === gid && now < known.until)
      return known.groups
    const status = this.#read(pid, 'status')
    const groups = parseGroups(status)
    if (gidTimeout > 0) {
      this.#known.delete(pid)
      if (this.#known.size >= PROCESSES_MAX) {
        for (const oldest of this.#known.keys()) {
          this.#known.delete(oldest)
          break
        }
      }
      const process = Number(PROCESS_ID.exec(status)?.[1] ?? 0)
      this.#known.set(pid, {
        uid,
        gid,
        groups,
        process,
        isNamespaceOwner: undefined,
        until: now + gidTimeout * 1000,
      })
    }
    return groups
  }

  /**
   * True if a signal is ending the caller. The threads of a killed process exit before the last one
   * closes its files, and waits for their writes.
   */
  isKilled(pid: number): boolean {
    return isKilled(pid) ?? isKilled(this.#known.get(pid)?.process ?? 0) ?? false
  }

  /** Reads a file of /proc/PID; `status` only up to the groups. Empty if the process has exited or is in another pid namespace. */
  #read(pid: number, name: 'status' | 'syscall' | 'uid_map' | 'gid_map'): string {
    const fd = sys.openat(sys.AT_FDCWD, `/proc/${pid}/${name}`, sys.O.RDONLY | sys.O.CLOEXEC)
    if (fd < 0) return ''
    // The list of groups alone can be longer than the buffer.
    let status = ''
    let length: number
    do {
      length = sys.read(fd, this.#status)
      if (length > 0) status += this.#status.latin1Slice(0, length)
    } while (length > 0 && !AFTER_GROUPS.test(status))
    sys.close(fd)
    return length < 0 ? '' : status
  }
}

/** The line `Groups:` of /proc/PID/status. */
export function parseGroups(status: string): readonly number[] {
  const start = status.indexOf('\nGroups:')
  if (start === -1) return NO_GROUPS
  const end = status.indexOf('\n', start + 1)
  const words = status.slice(start + 8, end === -1 ? status.length : end).trim()
  return words === '' ? NO_GROUPS : words.split(/\s+/).map(Number)
}

/** The ids outside the namespace that a uid_map or gid_map covers. Ranges beyond the limit are dropped. */
function parseIdMap(text: string): IdRange[] {
  return [...text.matchAll(/^ *\d+ +(\d+) +(\d+)$/gm)]
    .slice(0, ID_RANGES_MAX)
    .map(([, first, count]) => [Number(first), Number(count)])
}
