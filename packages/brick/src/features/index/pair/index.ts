/**
 * The layer that makes a brick one of a pair: it answers the partner's calls, and accepts a client's
 * blame of the partner only when the partner has stored it, or is dead. README.md has the design.
 */

import {
  type Ctx,
  Dict,
  Errno,
  type Failure,
  failure,
  type FopArgs,
  type Fops,
  gfidText,
  type Inode,
  inodeLoc,
  type Layer,
  type Reply,
  SpecialPid,
  targetOf,
  valueBytes,
  wrapFops,
  Xattrop,
  type Xlator,
  type XlatorSelf,
} from '@ashlar/core'
import {
  CatchUpCall,
  decodeCounters,
  encodeCounters,
  isPairCall,
  negated,
  pairBlameCall,
  pairIndexCall,
  pairReportCall,
} from '@ashlar/formats'
import type { LocalStorage } from '../../../services.ts'
import { type BlamesDeps, ENTRY_KIND, METADATA_KIND, PairBlames } from './blames.ts'
import { Pair, type PairStatus } from './pair.ts'

export const pairOptions = {
  pair: {
    kind: 'list',
    default: '',
    doc: 'In a replica set of two without quorum: the changelog names of this brick and of its partner.',
    details:
      "Options that begin with `partner.` are those of the connection to the partner's brick.",
  },
  'partner.ping-timeout': {
    kind: 'time',
    default: '42',
    doc: 'Seconds of silence after which the partner counts as dead; at most 42.',
  },
} as const

export interface PairControl {
  /** Null if the brick has no partner. */
  'pair-status'(): PairStatus | null
  /** Lets a waiting brick serve although it may be stale, unless it reaches its partner. */
  'serve-alone'(): Promise<PairStatus | null>
}

export interface PairLayerDeps extends Pick<BlamesDeps, 'pending'> {
  readonly self: XlatorSelf<typeof pairOptions>
  readonly storage: LocalStorage
}

type CounterArgs = FopArgs['xattrop' | 'fxattrop']

/** To a client, a brick that refuses a blame is one without which the change has no quorum. */
const REFUSED: Failure = Object.freeze(failure(Errno.ENOTCONN))

export function pairLayer({ self, storage, pending }: PairLayerDeps): Layer {
  const { brick, hooks, soloRecord: record } = storage
  return (inner): Xlator => {
    const below: Fops = { ...self.child, ...inner }
    const names = (): [string, string] => self.options.pair as [string, string]
    const blames = new PairBlames({ inodes: self.inodes, below, names, pending })
    const serviceChanged = (): void => hooks.of('protocol/server').serviceChanged()
    let pair: Pair | undefined
    let partnerClient: string | undefined
    let hasLeft = false

    function configure(wasServing: boolean): void {
      const timeoutSeconds = (): number => self.options['partner.ping-timeout']
      const isBehind = (): boolean => brick.custody.behind
      if (self.options.pair.length !== 2 || hasLeft) {
        // The record would be outdated when the brick gets a partner again.
        void Promise.resolve(pair?.stop()).then(() => pair ?? (record.exists && record.remove()))
        pair = undefined
        serviceChanged()
      } else if (pair !== undefined) pair.reconfigure()
      else
        pair = new Pair(
          { self, blames, record, timeoutSeconds, isBehind, serviceChanged },
          wasServing,
        )
    }

    /** The partner decides after this brick has stored the blame, so that two crossing blames both fail. */
    async function blaming(
      ctx: Ctx,
      args: CounterArgs,
      call: (ctx: Ctx, args: CounterArgs) => Promise<Reply<'xattrop'>>,
    ): Promise<Reply<'xattrop'>> {
      const [inode, kinds] = [targetOf(args), blames.raisedBy(args.dict)]
      const stored = await blames.read(inode)
      if (!stored.ok) return stored
      // Stale metadata can lack the permissions or the retention that forbid the change.
      const isStale = (stored.own & (kinds | METADATA_KIND)) !== 0
      if (isStale || pair?.service !== 'independent') return REFUSED
      const reply = await call(ctx, args)
      const blame = { gfid: gfidText(inode.gfid), kinds }
      if (!reply.ok || (await pair?.forward(blame)) !== false) return reply
      const dict = new Dict()
      for (const [key, value] of args.dict)
        dict.setBytes(key, encodeCounters(negated(decodeCounters(valueBytes(value)))))
      await below.xattrop(ctx, { loc: inodeLoc(inode), op: args.op, dict })
      return REFUSED
    }

    /** GlusterFS's client trusts the entries of the only brick that it reaches, even if that blames itself. */
    function withCurrentEntries<R>(
      ctx: Ctx,
      directory: Inode | undefined,
      call: () => Promise<R>,
    ): Promise<R | Failure> {
      if (directory === undefined || !hooks.of('protocol/server').isOfGlusterFs(ctx.client))
        return call()
      return blames
        .read(directory)
        .then<R | Failure>(stored => (stored.ok && stored.own & ENTRY_KIND ? REFUSED : call()))
    }

    async function answer(ctx: Ctx, { op, xdata }: FopArgs['ipc']): Promise<Reply<'ipc'>> {
      if (op === pairReportCall.op) {
        partnerClient = ctx.client
        if (pairReportCall.requestIn(xdata)?.hasChanged === true) pair?.poll()
        return pairReportCall.reply(pair?.report ?? null)
      }
      if (op === pairIndexCall.op) {
        const request = pairIndexCall.requestIn(xdata)
        if (request === undefined || pair === undefined) return failure(Errno.EINVAL)
        return pairIndexCall.reply(await blames.page(ctx.client, request.isFirst))
      }
      const blame = pairBlameCall.requestIn(xdata)
      if (blame === undefined) return failure(Errno.EINVAL)
      return pairBlameCall.reply({ isDisputed: (await pair?.receive(blame)) === false })
    }

    const control: PairControl = {
      'pair-status': () => pair?.status ?? null,
      async 'serve-alone'() {
        await pair?.serveAlone()
        return pair?.status ?? null
      },
    }
    hooks.provide('features/index', {
      service: () => pair?.service ?? 'independent',
      checkPause: () => pair?.checkPause(),
      standDown: () => pair?.standDown(),
      leavePair() {
        hasLeft = true
        configure(false)
      },
      beginStop: () => pair?.beginStop(),
    })

    return {
      control: { ...inner.control, ...control },
      async start() {
        await inner.start?.()
        configure(false)
      },
      reconfigure() {
        inner.reconfigure?.()
        configure(true)
      },
      stop() {
        // storage/posix waits for the sync that precedes the solo record.
        void pair?.stop()
        return inner.stop?.()
      },
      clientGone(client) {
        blames.clientGone(client)
        // A partner that has lost its connection serves alone, and cannot report that.
        if (client === partnerClient) pair?.poll()
        inner.clientGone?.(client)
      },
      lookup: (ctx, args) =>
        pair?.reachesPartner === false
          ? withCurrentEntries(ctx, args.loc.parent, () => below.lookup(ctx, args))
          : below.lookup(ctx, args),
      ...wrapFops<FopArgs['readdir' | 'readdirp']>(
        below,
        ['readdir', 'readdirp'],
        call => (ctx, args) =>
          pair?.reachesPartner === false
            ? withCurrentEntries(ctx, args.fd.inode, () => call(ctx, args))
            : call(ctx, args),
      ),
      ipc(ctx, args) {
        if (isPairCall(args.op)) return answer(ctx, args)
        const reply = below.ipc(ctx, args)
        return args.op === CatchUpCall.COMPARED ? reply.finally(() => pair?.caughtUp()) : reply
      },
      ...wrapFops<CounterArgs, Reply<'xattrop'>>(
        inner,
        ['xattrop', 'fxattrop'],
        call => (ctx, args) =>
          pair !== undefined &&
          args.op === Xattrop.ADD_ARRAY &&
          !isHealer(ctx) &&
          blames.raisedBy(args.dict) !== 0
            ? blaming(ctx, args, call)
            : call(ctx, args),
      ),
    }
  }
}

/** A heal uses both bricks, and lets an incomplete replica blame itself. */
function isHealer({ pid, claimedPid = pid }: Ctx): boolean {
  return claimedPid === SpecialPid.SELF_HEALD || claimedPid === SpecialPid.GLFS_HEAL
}
