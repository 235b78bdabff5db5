/** Applies the registry at the upper edge of a translator that splits data. */

import {
  crossesSplit,
  type Ctx,
  type Dict,
  type DirentPlus,
  FOP_NAMES,
  type PlainFop,
  type Xlator,
} from '@ashlar/core'

interface WithXdata {
  readonly xdata?: Dict | undefined
}
interface AnyReply extends WithXdata {
  readonly entries?: readonly DirentPlus[]
}
type AnyFop = (ctx: Ctx, args: WithXdata) => Promise<AnyReply>

/**
 * Wraps the fops of `xlator` in place, so that extensions which must not cross it are removed from
 * requests, from replies and from the entries of readdirp. Returns `xlator`.
 *
 * `handled` lists the keys that the translator implements itself; they pass both ways. The translator
 * remains free to use any extension toward its children.
 */
export function confineExtensions<X extends Xlator>(xlator: X, handled: readonly string[] = []): X {
  const passes = (key: string): boolean => crossesSplit(key) || handled.includes(key)

  /** Returns `dict` itself if nothing is removed. A dict may be shared, so it is never modified. */
  const strip = (dict: Dict | undefined): Dict | undefined => {
    if (dict === undefined) return undefined
    let copy: Dict | undefined
    for (const key of dict.keys()) if (!passes(key)) (copy ??= dict.clone()).delete(key)
    return copy ?? dict
  }
  const stripXdata = <T extends WithXdata>(message: T): T => {
    const xdata = strip(message.xdata)
    return xdata === message.xdata ? message : { ...message, xdata }
  }
  const stripListing = (reply: AnyReply): AnyReply => {
    if (reply.entries === undefined) return stripXdata(reply)
    const entries = reply.entries.map(entry => {
      const dict = strip(entry.dict)
      return dict === entry.dict ? entry : { ...entry, dict }
    })
    return stripXdata({ ...reply, entries })
  }

  const fops = xlator as unknown as Partial<Record<PlainFop, AnyFop>>
  for (const fop of FOP_NAMES) {
    const call = fops[fop]?.bind(xlator)
    if (call === undefined) continue
    const stripReply: (reply: AnyReply) => AnyReply = fop === 'readdirp' ? stripListing : stripXdata
    fops[fop] = (ctx, args) => call(ctx, stripXdata(args)).then(stripReply)
  }
  return xlator
}
