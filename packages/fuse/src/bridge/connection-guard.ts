/**
 * ConnectionGuard: aborts a mount's FUSE connection if the process is killed and the kernel cannot.
 *
 * A thread that is killed during an entry invalidation cannot exit until it gets the directory's
 * lock (`fuse_reverse_inval_entry`, Linux fs/fuse/dir.c). The lock holder may be waiting for a
 * reply from the dead process. That deadlock blocks every user of the directory, and umount. A
 * small shell process detects the death and aborts the connection.
 */

import { type ChildProcess, spawn } from 'node:child_process'
import { CONNECTIONS } from '../background-limits.ts'
import { connectionAt } from '../mount-table.ts'

/** The parent-death signal. Only the kernel sends it. */
const DEATH = 'USR2'
/**
 * Waits for this process to close the pipe or die. If a thread is still in uninterruptible sleep
 * (D) some seconds after the death, the connection is stuck and is aborted. Otherwise the connection
 * has closed, and its number may belong to another mount. Mounts fusectl temporarily if needed.
 */
const SCRIPT = `
trap '' INT TERM HUP
killed() {
  trap '' ${DEATH}
  for _ in $(seq "$2"); do
    sleep 1
    grep -qs '^State:[[:space:]]*D' /proc/$PPID/task/*/status || exit
  done
  echo 1 > "$0/$1/abort" ||
    unshare --mount sh -c 'mount -t fusectl none "$0" && echo 1 > "$0/$1/abort"' "$0" "$1"
  exit
}
trap 'killed "$1" "$2"' ${DEATH}
read -r _`

export class ConnectionGuard {
  readonly #shell: ChildProcess | undefined

  /** Best effort: without /proc or setpriv (util-linux) the mount works as well. */
  constructor(mountpoint: string, seconds: number) {
    const connection = connectionAt(mountpoint)
    if (connection === undefined) return
    const words = [
      '--pdeathsig',
      DEATH,
      'sh',
      '-c',
      SCRIPT,
      CONNECTIONS,
      connection,
      String(seconds),
    ]
    this.#shell = spawn('setpriv', words, {
      cwd: '/',
      env: { PATH: process.env['PATH'] },
      stdio: ['pipe', 'ignore', 'ignore'],
      detached: true,
    })
    this.#shell.on('error', () => {})
    this.#shell.unref()
  }

  /** Stops the guard after the unmount. */
  end(): void {
    this.#shell?.kill('SIGKILL')
  }
}
