/** Records each subvolume that changes an entry for this client, because the directory's next sync needs it (sync.ts). */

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

export function recordingEntries(
  { env, graph }: Pick<XlatorSelf, 'env' | 'graph'>,
  child: Subvolume,
): Subvolume {
  const record = (args: FopArgs[EntryFop]): void => {
    const now = env.clock.monotonic()
    for (const { parent, pargfid } of 'loc' in args ? [args.loc] : [args.oldloc, args.newloc])
      graph.lostWrites.unsyncedEntries.changed(parent?.gfid ?? pargfid, child, now)
  }
  return {
    ...child,
    ...wrapFops<FopArgs[EntryFop]>(child, ENTRY_FOPS, call => async (ctx, args) => {
      const reply = await call(ctx, args)
      if (reply.ok) record(args)
      return reply
    }),
    async compound(ctx, args) {
      const reply = await child.compound(ctx, args)
      if (!reply.ok) return reply
      for (const [n, step] of args.steps.entries())
        if (changesEntries(step) && reply.replies[n]?.ok === true) record(step.args)
      return reply
    },
  }
}
