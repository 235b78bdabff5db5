/** Composes a translator from a core and the layers around it, without changing the core. */

import type { Ctx, FopArgs, FopName, Fops, Reply } from './fops/fops.ts'
import type { Xlator } from './xlator.ts'

type Call<A, R> = (ctx: Ctx, args: A) => Promise<R>

/** Returns the members that the layer adds or replaces. `inner` has those below it. */
export type Layer = (inner: Xlator) => Xlator

/**
 * The first layer is the innermost. A call of the core to its own method passes no layer: to pass
 * them, it must call the result.
 */
export function layered<X extends Xlator>(core: X, ...layers: readonly Layer[]): X {
  let xlator = membersOf(core)
  for (const layer of layers) xlator = { ...xlator, ...layer(xlator) }
  return xlator as X
}

/** For a layer: replaces those of `fops` that `inner` implements. `A` and `R` are what `wrap` reads of them. */
export function wrapFops<A = FopArgs[FopName], R = Reply<FopName>>(
  inner: Partial<Fops>,
  fops: Iterable<FopName>,
  wrap: (call: Call<A, R>, fop: FopName) => Call<A, R>,
): Xlator {
  const wrapped: Record<string, Call<A, R>> = {}
  for (const fop of fops) {
    const call = inner[fop] as unknown as Call<A, R> | undefined
    if (call !== undefined) wrapped[fop] = wrap(call, fop)
  }
  return wrapped
}

/** The fields of `core`, and the methods of its class bound to it. */
function membersOf(core: Xlator): Xlator {
  const members: Record<string, unknown> = {}
  const prototype: unknown = Object.getPrototypeOf(core)
  const methods = prototype === Object.prototype ? {} : Object.getOwnPropertyDescriptors(prototype)
  for (const [name, { value }] of Object.entries<{ value?: unknown }>(methods))
    if (name !== 'constructor' && typeof value === 'function') members[name] = value.bind(core)
  return { ...members, ...core }
}
