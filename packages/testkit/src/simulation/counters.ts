/** Counters in extended attributes, as xattrop adds to them: big-endian numbers of 32 bits. */

/** Adds the counters to the stored ones, if any. The result has the length of the longer. */
export function addCounters(stored: Buffer | undefined, added: Buffer): Buffer {
  const sum = Buffer.alloc(Math.max(stored?.length ?? 0, added.length))
  stored?.copy(sum)
  for (let at = 0; at + 4 <= added.length; at += 4)
    sum.writeInt32BE((sum.readInt32BE(at) + added.readInt32BE(at)) | 0, at)
  return sum
}

export function isZero(bytes: Buffer): boolean {
  return bytes.every(byte => byte === 0)
}

/** `addCounters` for the 64-bit counters of disperse. */
export function addCounters64(stored: Buffer | undefined, added: Buffer): Buffer {
  const sum = Buffer.alloc(added.length)
  stored?.copy(sum)
  for (let at = 0; at < added.length; at += 8)
    sum.writeBigInt64BE(BigInt.asIntN(64, sum.readBigInt64BE(at) + added.readBigInt64BE(at)), at)
  return sum
}
