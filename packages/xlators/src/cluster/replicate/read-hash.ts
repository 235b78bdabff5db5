/**
 * The hash of read-hash-mode. It spreads files over the replicas so that all clients read a file
 * from the same brick and its cache. Paul Hsieh's SuperFastHash, seeded with the length; the root's
 * gfid hashes to fe513317, as on GlusterFS clients (libglusterfs/src/hashfn.c).
 */

/** Hash of `bytes`, whose length is a multiple of four; in [0, 2^32). */
export function superFastHash(bytes: Buffer): number {
  let hash = bytes.length
  for (let at = 0; at + 4 <= bytes.length; at += 4) {
    hash = (hash + halfAt(bytes, at)) | 0
    const mixed = (halfAt(bytes, at + 2) << 11) ^ hash
    hash = (hash << 16) ^ mixed
    hash = (hash + (hash >>> 11)) | 0
  }
  hash ^= hash << 3
  hash = (hash + (hash >>> 5)) | 0
  hash ^= hash << 4
  hash = (hash + (hash >>> 17)) | 0
  hash ^= hash << 25
  hash = (hash + (hash >>> 6)) | 0
  return hash >>> 0
}

/** Like `readUInt16LE`, without its argument checks: every read and write hashes its gfid. */
function halfAt(bytes: Buffer, at: number): number {
  return (bytes[at] as number) | ((bytes[at + 1] as number) << 8)
}
