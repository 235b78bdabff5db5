/** The WHATWG byte stream behind `FileHandle.readableWebStream`. */

import { ReadableStream } from 'node:stream/web'
import type { StreamedFile } from './streams.ts'

/** Bytes of one read, for a reader that brings no buffer. */
const CHUNK_BYTES = 256 * 1024

export function webStream(handle: StreamedFile): ReadableStream<Uint8Array> {
  return new ReadableStream({
    type: 'bytes',
    autoAllocateChunkSize: CHUNK_BYTES,
    async pull(controller) {
      const request = controller.byobRequest as unknown as {
        readonly view: Uint8Array
        respond(bytes: number): void
      }
      const bytesRead =
        handle.fd === -1 ? 0 : (await handle.read({ buffer: request.view })).bytesRead
      if (bytesRead === 0) controller.close()
      request.respond(bytesRead)
    },
  })
}
