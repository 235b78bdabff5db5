/**
 * The control sockets of mounts: `DEVICE.PID` for a worker, and `DEVICE.PID.holder`. A process that connects
 * can take the mount over, so they lie in a directory that only the mount's user can enter.
 */

import { once } from 'node:events'
import { closeSync, constants, fstatSync, mkdirSync, openSync, readdirSync, rmSync } from 'node:fs'
import { connect, createServer } from 'node:net'
import { basename, dirname, resolve } from 'node:path'
import * as sys from '@ashlar/sys'
import { Channel } from './channel.ts'

export function socketDirectory(uid = sys.geteuid()): string {
  const run = process.env['ASHLAR_RUNDIR']
  if (uid === 0) return resolve(run ?? '/var/run/gluster', 'mounts')
  return resolve(run ?? '/dev/shm', `ashlar-mounts-${uid}`)
}

/** Includes the sockets of workers that have died. */
export function workerSockets(directory: string, device: string): { path: string; pid: number }[] {
  return namesIn(directory).flatMap(name => {
    const [first, pid, role] = name.split('.')
    return first === device && role === undefined
      ? { path: `${directory}/${name}`, pid: Number(pid) }
      : []
  })
}

/** Undefined if no process listens. Throws if the directory is not private to `uid`, or cannot be entered. */
export async function connectTo(path: string, uid = sys.geteuid()): Promise<Channel | undefined> {
  const fd = openPrivate(dirname(path), uid)
  let entry: number | undefined
  try {
    // A user's symbolic link must not lead root to another socket.
    entry = openSync(shortPath(fd, path), sys.O.PATH | sys.O.NOFOLLOW)
    const socket = connect(`/proc/self/fd/${entry}`)
    await once(socket, 'connect')
    return new Channel(socket)
  } catch (error) {
    const { code = '' } = error as NodeJS.ErrnoException
    if (['ENOENT', 'ECONNREFUSED', 'ECONNRESET'].includes(code)) return undefined
    throw error
  } finally {
    if (entry !== undefined) closeSync(entry)
    closeSync(fd)
  }
}

/** Returns a function that stops listening and removes the socket. */
export async function listenOn(
  path: string,
  accept: (channel: Channel) => void,
): Promise<() => void> {
  const directory = dirname(path)
  mkdirSync(dirname(directory), { recursive: true, mode: 0o755 })
  mkdirSync(directory, { recursive: true, mode: 0o700 })
  const fd = openPrivate(directory, sys.geteuid())
  await removeStale(directory, basename(path).split('.')[0] ?? '')
  const server = createServer(socket => accept(new Channel(socket)))
  await once(server.listen(shortPath(fd, path)), 'listening')
  // A failed accept, as without free descriptors, must not end the mount.
  server.on('error', () => {})
  return () => {
    if (!server.listening) return
    server.close()
    closeSync(fd)
  }
}

async function removeStale(directory: string, device: string): Promise<void> {
  for (const name of namesIn(directory).filter(each => each.startsWith(`${device}.`))) {
    using channel = await connectTo(`${directory}/${name}`)
    if (channel === undefined) rmSync(`${directory}/${name}`, { force: true })
  }
}

export function namesIn(directory: string): string[] {
  try {
    return readdirSync(directory)
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return []
    throw error
  }
}

function openPrivate(directory: string, owner: number): number {
  const fd = openSync(directory, constants.O_DIRECTORY | constants.O_NOFOLLOW)
  const { uid, mode } = fstatSync(fd)
  if (uid === owner && (mode & 0o077) === 0) return fd
  closeSync(fd)
  throw new Error(`${directory} must belong to user ${owner}, and have mode 700`)
}

/** Leads into the directory that was checked, and fits the 108 bytes of a socket's address. */
function shortPath(directoryFd: number, path: string): string {
  return `/proc/self/fd/${directoryFd}/${basename(path)}`
}
