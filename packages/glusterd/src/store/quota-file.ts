/**
 * A volume's `quota.conf` and `quota.cksum` (glusterd-quota.c). They name the limited directories by
 * gfid. The values of the limits are in the bricks' xattrs.
 */

import { existsSync, readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { GFID_BYTES, gfidFromBytes, gfidText } from '@ashlar/core'
import { LIMIT_KINDS, type LimitRecord } from '@ashlar/brick'
import type { Volume, VolumeQuota } from '../model/volume/volume.ts'
import { replaceFile, StoreError, syncDirectory, updateFile } from '../system/files.ts'
import { readKeyFile } from './key-file.ts'

/** A record is a gfid and a type byte. Version 1.1 has only byte limits, and no type byte. */
const HEADER = 'GlusterFS Quota conf | version: v1.2\n'
const HEADER_1_1 = HEADER.replace('1.2', '1.1')

/** Undefined if the volume has no `quota.conf`. Throws StoreError. */
export function readQuotaFiles(directory: string): VolumeQuota | undefined {
  const file = join(directory, 'quota.conf')
  const bytes = existsSync(file) ? readFileSync(file) : Buffer.alloc(0)
  if (bytes.length === 0) return undefined
  const header = bytes.toString('latin1', 0, HEADER.length)
  const width = GFID_BYTES + Number(header === HEADER)
  if (![HEADER, HEADER_1_1].includes(header) || (bytes.length - HEADER.length) % width !== 0)
    throw new StoreError(`${file} is truncated or damaged`)
  const limits: LimitRecord[] = []
  for (let at = HEADER.length; at < bytes.length; at += width) {
    const kind = LIMIT_KINDS[header === HEADER ? bytes.readUInt8(at + GFID_BYTES) - 1 : 0]
    if (kind === undefined) throw new StoreError(`${file} has a limit of an unknown type`)
    const gfid = gfidText(gfidFromBytes(bytes.subarray(at, at + GFID_BYTES)))
    limits.push({ gfid, kind, serial: 0, limit: null })
  }
  const version = new Map(readKeyFile(join(directory, 'quota.cksum')) ?? []).get('version')
  return { version: Number(version) || 0, limits }
}

/** Throws StoreError. */
export function writeQuotaFiles(directory: string, { quota }: Volume): void {
  const [conf, cksum] = [join(directory, 'quota.conf'), join(directory, 'quota.cksum')]
  if (quota === undefined) {
    for (const file of [conf, cksum]) rmSync(file, { force: true })
    return
  }
  const records = quota.limits.flatMap(({ gfid, kind }) => [
    Buffer.from(gfid.replaceAll('-', ''), 'hex'),
    Buffer.of(LIMIT_KINDS.indexOf(kind) + 1),
  ])
  const bytes = Buffer.concat([Buffer.from(HEADER), ...records])
  if (!existsSync(conf) || !readFileSync(conf).equals(bytes)) replaceFile(conf, bytes)
  // GlusterFS 10.3 stores 0 as the checksum.
  if (updateFile(cksum, `cksum=0\nversion=${quota.version}\n`)) syncDirectory(directory)
}
