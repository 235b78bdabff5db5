/**
 * Reports which object lost its last hard link. The replies of unlink, rmdir and rename describe
 * only the directory, so a brick translator that tracks objects requests the gfid from
 * storage/posix with an xdata key, and removes it from the reply. The key is never sent on the
 * wire.
 */

import { Dict } from '../base/dict.ts'
import { crossing, extensionKey } from '../base/extension-keys.ts'
import type { Gfid } from '../base/gfid.ts'

export const OBJECT_GONE = extensionKey('object-gone', crossing('it never leaves a brick'))
/** Shared by requests without other xdata. This is safe because request xdata is read-only. */
const REQUEST_XDATA = new Dict().setUint(OBJECT_GONE, 1)

/** Returns the request's xdata with the key added. */
export function requestDeletedGfid(xdata: Dict | undefined): Dict {
  return xdata?.clone().setUint(OBJECT_GONE, 1) ?? REQUEST_XDATA
}

/** Returns the reply's xdata with the gfid `gone` added, if the request has the key. */
export function reportDeletedGfid(
  request: Dict | undefined,
  gone: Gfid | undefined,
  xdata?: Dict,
): Dict | undefined {
  if (gone === undefined || request?.has(OBJECT_GONE) !== true) return xdata
  return (xdata ?? new Dict()).setGfid(OBJECT_GONE, gone)
}

/**
 * Removes the deleted object's gfid from the reply's xdata and returns it. It may still be open.
 */
export function takeDeletedGfid(xdata: Dict | undefined): Gfid | undefined {
  const gone = xdata?.getGfid(OBJECT_GONE)
  if (gone !== undefined) xdata?.delete(OBJECT_GONE)
  return gone
}
