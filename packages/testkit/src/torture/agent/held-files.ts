/** The agent's calls on files that stay open between them. */

import * as fs from 'node:fs/promises'
import { flockAsync, LOCK_EX } from '@ashlar/sys'

interface Held {
  readonly file: fs.FileHandle
  /** The result of its flock; undefined while that waits. */
  lock?: number
}

const held = new Map<string, Held>()

function heldAs(path: string): Held {
  const found = held.get(path)
  if (found === undefined) throw new Error(`${path} is not open`)
  return found
}

/** Returns false if an `fsync` reports lost writes. A second one must then succeed. */
export async function syncAfterLoss(file: fs.FileHandle): Promise<boolean> {
  try {
    await file.sync()
    return true
  } catch (error) {
    // ENOTCONN is the error of a cached write that was sent during the outage.
    if (!['EIO', 'ENOTCONN'].includes((error as NodeJS.ErrnoException).code ?? '')) throw error
    await file.sync()
    return false
  }
}

export const HELD_FILE_CALLS = {
  async openHeld(path: string): Promise<void> {
    held.set(path, { file: await fs.open(path, fs.constants.O_RDWR | fs.constants.O_CREAT, 0o644) })
  },

  async closeHeld(path: string): Promise<void> {
    const found = held.get(path)
    held.delete(path)
    await found?.file.close()
  },

  syncHeldAfterLoss: (path: string) => syncAfterLoss(heldAs(path).file),

  /** Does not wait for the lock. */
  requestLock(path: string): void {
    const waiter = heldAs(path)
    void flockAsync(waiter.file.fd, LOCK_EX).then(result => (waiter.lock = result))
  },

  lockState(path: string): string {
    const { lock } = heldAs(path)
    return lock === undefined ? 'waiting' : lock === 0 ? 'granted' : `errno ${-lock}`
  },

  /** Writes and syncs `text`, and returns the text that was there before. */
  async exchangeHeld(path: string, text: string): Promise<string> {
    const { file } = heldAs(path)
    const { buffer, bytesRead } = await file.read(Buffer.alloc(text.length), 0, text.length, 0)
    await file.write(text, 0)
    await file.sync()
    return buffer.toString('latin1', 0, bytesRead)
  },
}
