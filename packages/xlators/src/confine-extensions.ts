/** Applies the registry at the upper edge of a translator that splits data. */

import {
  crossesSplit,
  type Dict,
  type DirentPlus,
  FOP_NAMES,
  type Layer,
  wrapFops,
} from '@ashlar/core'

interface WithXdata {
  readonly xdata?: Dict | undefined
}
interface AnyReply extends WithXdata {
  readonly entries?: readonly DirentPlus[]
}

/**
 * The layer that removes the extensions which must not cross a translator from requests, from replies
 * and from the entries of readdirp.
 *
 * `handled` lists the keys that the translator implements itself; they pass both ways. The translator
 * remains free to use any extension toward its children.
 */
export function confiningExtensions(handled: readonly string[]): Layer {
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

  return inner =>
    wrapFops<WithXdata, AnyReply>(inner, FOP_NAMES, (call, fop) => {
      const stripReply: (reply: AnyReply) => AnyReply =
        fop === 'readdirp' ? stripListing : stripXdata
      return (ctx, args) => call(ctx, stripXdata(args)).then(stripReply)
    })
}
