/** The control handlers of the brick process itself (brick-control.ts), and its choice of log file. */

import {
  entryLoc,
  type Env,
  Errno,
  errnoText,
  type Failure,
  type Graph,
  inodeLoc,
  NULL_GFID,
  parseGfid,
  ROOT_CTX,
} from '@ashlar/core'
import { controlOf } from './controls.ts'
import { type LogFile, logFiles } from './log-file.ts'
import { writeStatedump } from './statedump.ts'

/** The option of a brick's io-stats that overrides `--log-file`. Its value is percent-encoded. */
export const LOG_FILE_OPTION = 'brick-log-file'

export type ProcessControl = Omit<BrickDiagnostics, 'followLogFile'>

interface DiagnosedBrick {
  readonly graph: Graph | undefined
  readonly statedumpDirectory: string | undefined
  refreshVolfile(): Promise<boolean>
}

/** The process names of mounts and of the library, in Ashlar and GlusterFS. */
const USER_PROCESS = /^(fuse|gfapi)/

export interface BrickAccess {
  /** The brick enforces the volfile that glusterd has now. */
  readonly current: boolean
  /** Only a glusterd of 0.5.0 reads this member, and replaces no authority without it. */
  readonly rechecks?: true
  /** The connected clients, except the servers' own processes. */
  readonly users: readonly {
    address: string
    process: string
    credentials: string | undefined
    fingerprint: string | undefined
  }[]
}

export class BrickDiagnostics {
  readonly #env: Env
  readonly #name: string
  readonly #brick: DiagnosedBrick

  constructor(env: Env, name: string, brick: DiagnosedBrick) {
    this.#env = env
    this.#name = name
    this.#brick = brick
  }

  /** Moves the log to the file that the volfile names. The old file stays in use if that fails. */
  followLogFile(): void {
    const { log } = this.#env
    const file = logFiles.get(log)
    if (file === undefined) return
    const stats = this.#brick.graph?.volfile.nodes.find(node => node.type === 'debug/io-stats')
    const option = stats?.options.get(LOG_FILE_OPTION)
    try {
      const path = option === undefined ? file.initialPath : decodeURIComponent(option)
      const previous = file.path
      if (path === previous) return
      log.info('the log moves to another file', { path })
      file.reopen(path)
      log.info('the log continues from another file', { previous })
    } catch (error) {
      log.error('the log cannot be moved', { reason: (error as Error).message })
    }
  }

  /** Applies the newest volfile before it replies, so that a revoked client has been disconnected. */
  async 'refresh-access'(): Promise<BrickAccess> {
    const current = await this.#brick.refreshVolfile()
    const clients = controlOf(this.#brick.graph, 'protocol/server')?.servedClients() ?? []
    const users = [...clients]
      .filter(({ trusted, name }) => trusted !== true || USER_PROCESS.test(name))
      .map(each => ({
        address: each.hostname,
        process: each.name,
        credentials: each.announcedName,
        fingerprint: each.announcedFingerprint,
      }))
    return { current, rechecks: true, users }
  }

  'locate-log'(): { file: string } {
    return { file: this.#logFile.path }
  }

  'rotate-log'(): { file: string } {
    const file = this.#logFile.rotate(this.#env.clock.wall().sec)
    this.#env.log.info('the log is rotated', { previous: file })
    return { file }
  }

  /** `directory` applies unless server.statedump-path is set. */
  statedump(request: { directory: string }): { file: string } {
    const directory = this.#brick.statedumpDirectory ?? request.directory
    return { file: writeStatedump(this.#env, this.#brick.graph, { directory, name: this.#name }) }
  }

  /**
   * Resolves the path on the brick itself, so that the locks cannot block the request. Returns null
   * if the brick does not have the file.
   */
  async 'clear-locks'(request: {
    names: readonly string[]
    xattr: string
  }): Promise<object | null> {
    const { names, xattr } = request
    const { inodes, top } = this.#graph
    let inode = inodes.root
    // A statedump names a locked file only by its gfid.
    const gfid = parseGfid(/^<?gfid:([^>]*)>?$/.exec(names.join('/'))?.[1] ?? '') ?? NULL_GFID
    for (const name of names) {
      const loc =
        gfid === NULL_GFID ? entryLoc(inode, name, inodes.create()) : inodeLoc(inodes.obtain(gfid))
      const found = await top.lookup(ROOT_CTX, { loc })
      if (!found.ok) return absent(found)
      inode = inodes.obtain(found.stat.gfid)
    }
    const reply = await top.getxattr(ROOT_CTX, { loc: inodeLoc(inode), name: xattr })
    if (!reply.ok) throw new Error(errnoText(reply.errno))
    const summary = reply.dict.getString(xattr) ?? ''
    const [, blocked = 0, granted = 0] =
      /blocked locks=(\d+) granted locks=(\d+)$/.exec(summary) ?? []
    this.#env.log.warning('clear-locks', { path: `/${names.join('/')}`, xattr, summary })
    return { blocked: Number(blocked), granted: Number(granted) }
  }

  get #graph(): Graph {
    return required(this.#brick.graph, 'the brick has no volfile yet')
  }

  get #logFile(): LogFile {
    return required(logFiles.get(this.#env.log), 'the brick logs to standard error')
  }
}

function absent({ errno }: Failure): null {
  if (errno === Errno.ENOENT || errno === Errno.ENOTDIR || errno === Errno.ESTALE) return null
  throw new Error(errnoText(errno))
}

function required<T>(value: T | undefined, problem: string): T {
  if (value === undefined) throw new Error(problem)
  return value
}
