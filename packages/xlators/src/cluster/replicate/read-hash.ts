/**
 * The hash of read-hash-mode. It spreads files over the replicas so that all clients read a file
 * from the same brick and its cache. Paul Hsieh's SuperFastHash, seeded with the length; the root's
 * gfid hashes to fe513317, as on GlusterFS clients (libglusterfs/src/hashfn.c).
 */

/** Hash of `bytes`, whose length is a multiple of four; in [0, 2^32). */
export function superFastHash(bytes: DataView): number {
  let hash = bytes.byteLength
  for (let at = 0; at + 4 <= bytes.byteLength; at += 4) {
    hash = (hash + bytes.getUint16(at, true)) | 0
    const mixed = (bytes.getUint16(at + 2, true) << 11) ^ hash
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
