/** The worker thread of `warm.ts`. It receives a list of paths and replies with how many exist. */

import { parentPort } from 'node:worker_threads'
import { native } from './ffi.ts'

const llistCall = native('long llistxattr(str, void *, size_t)')

parentPort?.on('message', (paths: readonly (string | Uint8Array)[]) => {
  // listxattr reads both the inode and its xattr block.
  const found = paths.filter(
    path => llistCall(typeof path === 'string' ? path : Buffer.from(path), null, 0) >= 0,
  )
  parentPort?.postMessage(found.length)
})
