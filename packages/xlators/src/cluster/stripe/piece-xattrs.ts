/**
 * The xattrs that describe a piece: `trusted.<translator>.stripe-{size,count,index,coalesce}`, each
 * decimal text with a trailing NUL. Facts: GlusterFS 3.12, xlators/cluster/stripe/src/stripe.c.
 */

import type { Dict } from '@ashlar/core'
import type { Geometry } from './geometry.ts'

/** Requests the xattrs under any translator name, because that name contains the volume's. */
export const PIECE_XATTRS = 'trusted.*.stripe-*'
const FIELDS = ['size', 'count', 'index', 'coalesce']
const KEY = /^trusted\.(.+)\.stripe-(size|count|index|coalesce)$/

export interface PieceLabel extends Geometry {
  readonly index: number
}

export function isPieceXattr(key: string): boolean {
  return KEY.test(key)
}

/** Also requests the xattrs by name: no pattern matches on a file with more xattrs than Linux can list. */
export function requestLabel(xdata: Dict, translator: string): Dict {
  for (const field of FIELDS) xdata.setInt(`trusted.${translator}.stripe-${field}`, 0)
  return xdata.setInt(PIECE_XATTRS, 0)
}

/** Adds the xattrs to the xdata of a create or mknod; the brick stores them with the new file. */
export function writeLabel(xdata: Dict, translator: string, label: PieceLabel): Dict {
  const values = {
    size: label.blockSize,
    count: label.count,
    index: label.index,
    coalesce: Number(label.coalesce),
  }
  for (const [name, value] of Object.entries(values))
    xdata.setBytes(`trusted.${translator}.stripe-${name}`, Buffer.from(`${value}\0`))
  return xdata
}

/**
 * Reads the xattrs of `translator`, or else those of the only other name. Returns undefined if they
 * are absent, ambiguous or invalid.
 */
export function readLabel(xdata: Dict | undefined, translator: string): PieceLabel | undefined {
  if (xdata === undefined) return undefined
  const name = xdata.has(`trusted.${translator}.stripe-size`) ? translator : onlyName(xdata)
  if (name === undefined) return undefined
  const read = (field: string, absent = ''): number => {
    const text = xdata.getString(`trusted.${name}.stripe-${field}`) ?? absent
    return /^\d{1,12}$/.test(text) ? Number(text) : Number.NaN
  }
  const [blockSize, count, index] = [read('size'), read('count'), read('index')]
  // Files older than the coalesced layout lack this xattr.
  const coalesce = read('coalesce', '0')
  const valid = blockSize > 0 && index < count && coalesce <= 1
  return valid ? { blockSize, count, index, coalesce: coalesce === 1 } : undefined
}

function onlyName(xdata: Dict): string | undefined {
  const names = new Set([...xdata.keys()].flatMap(key => KEY.exec(key)?.[1] ?? []))
  return names.size === 1 ? [...names][0] : undefined
}
