import type { FileHandle } from 'node:fs/promises'

const CHUNK_BYTES = 512 * 1024

/**
 * If a later page fails, the kernel returns the earlier ones, and reports the error to the next read. The `readFile`
 * of `fs/promises` takes that short read for the end of the file, and that of `fs` drops a descriptor's error.
 */
export async function readToEnd(file: FileHandle): Promise<Buffer> {
  const chunks: Buffer[] = []
  for (;;) {
    const { buffer, bytesRead } = await file.read(Buffer.allocUnsafe(CHUNK_BYTES))
    if (bytesRead === 0) return Buffer.concat(chunks)
    chunks.push(buffer.subarray(0, bytesRead))
  }
}
