/** Copies the undo log of a dispersed brick, while the source holds all fops. */

import { errnoText, type Failure } from '@ashlar/core'
import * as sys from '@ashlar/sys'
import { FileMedium, UNDO_LOG_DIRECTORY, UNDO_LOG_NAME } from '../undo-log/medium.ts'
import { markFlushed } from '../undo-log/slots.ts'
import type { Send } from './commands.ts'
import { CHUNK_BYTES } from './object-copy.ts'

const HEADER_BYTES = 512

function unusable(action: string, { errno }: Failure): Error {
  return new Error(`cannot ${action} the undo log: ${errnoText(errno)}`)
}

export async function sendUndoLog(root: string, send: Send): Promise<void> {
  const medium = new FileMedium(root)
  try {
    for (let offset = 0; ; offset += CHUNK_BYTES) {
      const data = medium.read(offset, CHUNK_BYTES)
      if ('ok' in data) throw unusable('read', data)
      if (data.length === 0) return
      // The destination has another boot id, and the seal syncs its whole file system.
      if (offset === 0) markFlushed(data)
      await send('undoLog', { offset }, data)
    }
  } finally {
    medium.close()
  }
}

export function receiveUndoLog(root: string, offset: number, data: Buffer | undefined): true {
  const medium = new FileMedium(root)
  const failed = medium.write(offset, data === undefined ? [] : [data])
  medium.close()
  if (failed !== undefined) throw unusable('write', failed)
  return true
}

/** For a log that was copied with its brick: marks it as `sendUndoLog` does. */
export function sealUndoLog(root: string): void {
  const medium = new FileMedium(root)
  const start = medium.read(0, HEADER_BYTES)
  medium.close()
  if ('ok' in start) throw unusable('read', start)
  markFlushed(start)
  if (start.length > 0) receiveUndoLog(root, 0, start)
}

export function removeUndoLog(root: string): void {
  sys.rmSync(`${root}/${UNDO_LOG_DIRECTORY}/${UNDO_LOG_NAME}`, { force: true })
}
