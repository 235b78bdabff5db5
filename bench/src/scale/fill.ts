/**
 * Writes a tree in the brick format, without a brick process. The files hold zeros, whose fragments are
 * all identical, and have the xattrs of disperse. One tree thus serves as any brick of a replica or 2+1 set.
 */

import { createHash } from 'node:crypto'
import { closeSync, ftruncateSync, futimesSync, mkdirSync, openSync, writeSync } from 'node:fs'
import {
  createTree,
  encodeSignature,
  encodeVersion,
  FIRST_VERSION,
  freshMdata,
  gfid2pathKey,
  MDATA_KEY,
  printMdata,
  SIGNATURE_KEY,
  VERSION_KEY,
} from '@ashlar/brick'
import { type Dict, errnoText, type Gfid, gfidFromBytes, gfidText, ROOT_GFID } from '@ashlar/core'
import { CHUNK_BYTES, EC_CONFIG_KEY, encodeConfig, encodeDelta } from '@ashlar/formats'
import * as sys from '@ashlar/sys'

export const FILES_PER_DIRECTORY = 1000
/** One file in this many is in `large`. The others are in `tree/dN`. */
export const LARGE_SHARE = 5
export const CONTENT: Buffer = Buffer.alloc(CHUNK_BYTES)
/** The stamp of the signatures. */
export const STAMP = '0000000100000000'
export const TIME_S = 1_700_000_000
/** The whole hash range. */
const LAYOUT = Buffer.from('000000010000000000000000ffffffff', 'hex')

function check(result: number, path: string): void {
  if (result < 0) throw new Error(`${path} cannot be written: ${errnoText(-result)}`)
}

function xattrsOf(own: Dict): (readonly [string, Buffer])[] {
  own.setBytes(MDATA_KEY, Buffer.from(printMdata(freshMdata({ sec: TIME_S, nsec: 0 }))))
  return [...own.keys()].map(key => [key, own.getBytes(key) as Buffer])
}

/** Every tree of one size has the same gfids and times. `sparse` files take no blocks, like reflinks. */
export function fill(root: string, files: number, sparse: boolean): void {
  const ofDirectory = xattrsOf(
    encodeDelta({ version: [1, 1] }).setBytes('trusted.glusterfs.dht', LAYOUT),
  )
  const hash = createHash('sha256').update(CONTENT).digest('hex')
  const ofFile = xattrsOf(
    encodeDelta({ version: [1, 1], size: 2 * CONTENT.length })
      .setBytes(EC_CONFIG_KEY, encodeConfig(3, 1))
      .setBytes(VERSION_KEY, encodeVersion(FIRST_VERSION, STAMP))
      .setBytes(SIGNATURE_KEY, encodeSignature(FIRST_VERSION, hash)),
  )
  mkdirSync(root)
  using tree = createTree(root)

  const label = (subject: string | number, path: string, xattrs: typeof ofFile): Gfid => {
    const gfid = gfidFromBytes(createHash('sha256').update(path).digest())
    check(tree.storeGfid(subject, gfid), path)
    for (const [key, value] of xattrs) check(tree.xattrs.set(subject, key, value, 0), path)
    return gfid
  }
  const addFile = (parent: Gfid, path: string, name: string): void => {
    const fd = openSync(root + path, 'wx', 0o644)
    if (sparse) ftruncateSync(fd, CONTENT.length)
    else writeSync(fd, CONTENT)
    const link = Buffer.from(`${gfidText(parent)}/${name}`)
    const gfid = label(fd, path, [...ofFile, [gfid2pathKey(link), link]])
    futimesSync(fd, TIME_S, TIME_S)
    closeSync(fd)
    check(tree.handles.linkFile(gfid, sys.AT_FDCWD, root + path), path)
  }
  const addDirectory = (parent: Gfid, above: string, name: string, count: number): Gfid => {
    const path = `${above}/${name}`
    mkdirSync(root + path, 0o755)
    const gfid = label(root + path, path, ofDirectory)
    check(tree.handles.linkDirectory(gfid, parent, name), path)
    for (let n = 0; n < count; n++) addFile(gfid, `${path}/file-${n}`, `file-${n}`)
    return gfid
  }

  addDirectory(ROOT_GFID, '', 'large', files / LARGE_SHARE)
  const top = addDirectory(ROOT_GFID, '', 'tree', 0)
  for (let n = 0; n * FILES_PER_DIRECTORY < files - files / LARGE_SHARE; n++)
    addDirectory(top, '/tree', `d${n}`, FILES_PER_DIRECTORY)
}
