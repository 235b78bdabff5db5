/** Writes files directly to the replicas of a volume, which is many times as fast as through a mount. */

import { randomBytes, randomUUID } from 'node:crypto'
import { linkSync, mkdirSync, writeFileSync } from 'node:fs'
import { mkdir } from 'node:fs/promises'
import * as sys from '@ashlar/sys'
import type { Cluster } from './cluster.ts'

const FILES_PER_DIRECTORY = 1000

export interface Planting {
  readonly volume: string
  readonly replicas: number
  readonly count: number
  readonly bytes: number
}

/** Creates `dN/fM`, each with a gfid and a handle. The volume must be a single replica set. */
export async function plantFiles(cluster: Cluster, planting: Planting): Promise<void> {
  const { volume, replicas, count, bytes } = planting
  const mount = await cluster.mount(volume)
  for (let n = 0; n * FILES_PER_DIRECTORY < count; n++) await mkdir(`${mount.path}/d${n}`)
  await mount.unmount()
  const data = randomBytes(bytes)
  for (let n = 0; n < count; n++) {
    const gfid = randomUUID()
    const path = `d${Math.floor(n / FILES_PER_DIRECTORY)}/f${n}`
    for (let brick = 1; brick <= replicas; brick++)
      plantFile(cluster.brickPath(volume, brick), path, gfid, data)
  }
}

/** `path` is below the brick `root`, in a directory that exists. */
export function plantFile(root: string, path: string, gfid: string, data: Buffer): void {
  const handles = `${root}/.glusterfs/${gfid.slice(0, 2)}/${gfid.slice(2, 4)}`
  writeFileSync(`${root}/${path}`, data)
  const bytes = Buffer.from(gfid.replaceAll('-', ''), 'hex')
  const result = sys.lsetxattr(`${root}/${path}`, 'trusted.gfid', bytes)
  if (result < 0) throw new Error(`${root}/${path} cannot get a gfid: errno ${-result}`)
  mkdirSync(handles, { recursive: true })
  linkSync(`${root}/${path}`, `${handles}/${gfid}`)
}
