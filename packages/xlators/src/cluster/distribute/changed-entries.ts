/** Records each subvolume that may have changed an entry for this client, because the directory's next sync needs it (sync.ts). */

import {
  ENTRY_FOPS,
  type FopArgs,
  type Step,
  type Subvolume,
  wrapFops,
  type XlatorSelf,
} from '@ashlar/core'

type EntryFop = (typeof ENTRY_FOPS)[number]

const changesEntries = (step: Step): step is Extract<Step, { fop: EntryFop }> =>
  ENTRY_FOPS.some(fop => fop === step.fop)

/** A failed fop counts too, unless the subvolume was down. It may have taken effect, and its call may still succeed. */
export function recordingEntries(
  { env, graph }: Pick<XlatorSelf, 'env' | 'graph'>,
  child: Subvolume,
  childUp: readonly boolean[],
): Subvolume {
  const isUp = (): boolean => childUp[child.index] === true
  const record = (args: FopArgs[EntryFop]): void => {
    const now = env.clock.monotonic()
    for (const { parent, pargfid } of 'loc' in args ? [args.loc] : [args.oldloc, args.newloc])
      graph.lostWrites.unsyncedEntries.changed(parent?.gfid ?? pargfid, child, now)
  }
  return {
    ...child,
    ...wrapFops<FopArgs[EntryFop]>(child, ENTRY_FOPS, call => async (ctx, args) => {
      const wasUp = isUp()
      const reply = await call(ctx, args)
      if (wasUp || isUp() || reply.ok) record(args)
      return reply
    }),
    async compound(ctx, args) {
      const wasUp = isUp()
      const reply = await child.compound(ctx, args)
      if (wasUp || isUp() || (reply.ok && reply.replies[0]?.ok === true))
        for (const step of args.steps) if (changesEntries(step)) record(step.args)
      return reply
    },
  }
}
