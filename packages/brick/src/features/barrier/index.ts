/**
 * features/barrier: while enabled, withholds the replies to removals, truncations and synchronous
 * writes. The fops themselves run. A snapshot that an operator takes of the bricks' storage then
 * has every change that an application knows to be durable. Ashlar's own snapshots do not use it.
 * Facts: xlators/features/barrier/src/barrier.c.
 */

import {
  type Ctx,
  defineOptions,
  defineXlator,
  type FopArgs,
  type FopName,
  OpenFlag,
  type Reply,
  type Timer,
  type Xlator,
  type XlatorSelf,
} from '@ashlar/core'

const options = defineOptions({
  barrier: {
    kind: 'bool',
    default: 'disable',
    since: 30600,
    doc: 'Withhold the replies to removals, renames, truncations, fsync and synchronous writes.',
  },
  'barrier-timeout': {
    kind: 'time',
    default: '120',
    since: 30600,
    doc: 'Seconds after which a brick lifts the barrier by itself.',
  },
})

const WITHHELD = [
  'unlink',
  'rmdir',
  'rename',
  'truncate',
  'ftruncate',
  'removexattr',
  'fremovexattr',
  'fsync',
] as const

type AnyFop = (ctx: Ctx, args: FopArgs[FopName]) => Promise<Reply<FopName>>

function create(self: XlatorSelf<typeof options>): Xlator {
  let enabled = false
  /** Set while replies are withheld. */
  let lifted: PromiseWithResolvers<void> | undefined
  let timer: Timer | undefined

  function lift(): void {
    timer?.cancel()
    lifted?.resolve()
    lifted = undefined
  }

  /** After a timeout the option is still set. Only a change of it raises the barrier again. */
  function follow(): void {
    if (self.options.barrier === enabled) return
    enabled = self.options.barrier
    if (!enabled) return lift()
    lifted = Promise.withResolvers()
    timer = self.env.clock.after(self.options['barrier-timeout'] * 1000, () => {
      self.env.log.warning('the barrier is lifted because barrier-timeout has passed')
      lift()
    })
  }

  function withheld<R>(replying: Promise<R>): Promise<R> {
    return lifted === undefined
      ? replying
      : replying.then(async reply => (await lifted?.promise, reply))
  }

  const fops: Record<string, AnyFop> = {}
  for (const fop of WITHHELD) {
    const child = self.child[fop] as AnyFop
    fops[fop] = (ctx, args) => withheld(child(ctx, args))
  }
  return {
    ...(fops as Xlator),
    writev(ctx, args) {
      const replying = self.child.writev(ctx, args)
      // O_SYNC includes the bit of O_DSYNC.
      return ((args.flags | args.fd.flags) & OpenFlag.SYNC) === 0 ? replying : withheld(replying)
    },
    start: follow,
    reconfigure: follow,
    stop: lift,
    dump: () => ({ enabled: lifted !== undefined }),
  }
}

export const barrier = defineXlator({ type: 'features/barrier', options, create })
