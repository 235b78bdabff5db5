/**
 * What an rmdir may ask of a brick of ours besides, by keys in its xdata. Bricks of GlusterFS ignore them.
 *
 *   only this directory   another one that has its name by now stays: ESTALE
 *   under its lock        the brick locks all names in that directory without waiting, removes it, and unlocks;
 *                         EAGAIN: somebody has one of them locked, and nothing was done
 */

import { Dict } from './dict.ts'
import type { Gfid } from './gfid.ts'

const GFID_KEY = 'ashlar.rmdir-gfid'
const DOMAIN_KEY = 'ashlar.rmdir-lock'

export interface RmdirTerms {
  readonly directory: Gfid
  /** Domain of the entrylk; undefined: the caller has taken it. */
  readonly lockDomain?: string | undefined
}

/** A copy of an rmdir's xdata with the terms in it. */
export function withRmdirTerms(xdata: Dict | undefined, terms: RmdirTerms): Dict {
  const named = (xdata?.clone() ?? new Dict()).setGfid(GFID_KEY, terms.directory)
  return terms.lockDomain === undefined ? named : named.setString(DOMAIN_KEY, terms.lockDomain)
}

/** The terms in an rmdir's xdata, if it has any. */
export function rmdirTermsIn(xdata: Dict | undefined): RmdirTerms | undefined {
  const directory = xdata?.getGfid(GFID_KEY)
  return directory === undefined
    ? undefined
    : { directory, lockDomain: xdata?.getString(DOMAIN_KEY) }
}
