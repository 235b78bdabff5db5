/**
 * Lists a directory on one subvolume, including the linkto files and subdirectories that
 * distribute's readdir hides.
 */

import {
  type Ctx,
  Dict,
  type DirentPlus,
  type Failure,
  listDirectory,
  type Loc,
  type Subvolume,
} from '@ashlar/core'
import { LINKTO_BYTES_MAX } from './linkto.ts'
import type { Distribution } from './volume.ts'

type Pages = AsyncGenerator<readonly DirentPlus[] | Failure, void>

/** Yields the entries page by page, without `.` and `..`. A failure is the last value. */
export function listSubvolume(
  { self, linktoKey }: Distribution,
  ctx: Ctx,
  { child, loc }: { readonly child: Subvolume; readonly loc: Loc },
): Pages {
  const xdata = new Dict().setUint(linktoKey, LINKTO_BYTES_MAX)
  return listDirectory({ self, child, ctx, loc, plus: true, xdata }) as Pages
}
