/** The translator on top of the graph of each client of the library. It records every call and reply in the history. */

import {
  type AnyXlatorDefinition,
  type Ctx,
  defineXlator,
  type Fd,
  type Loc,
  OpenFlag,
  type PlainFop,
  type Reply,
} from '@ashlar/core'
import type { Cells } from './cells.ts'
import { entryOf, idOf } from './claims.ts'
import type { History, Open } from './history.ts'
import { type Context, defaultFailure, SEMANTICS } from './semantics.ts'

type AnyFop = (ctx: Ctx, args: object) => Promise<Reply<PlainFop>>

export function recorder(history: History, cells: Cells, client: string): AnyXlatorDefinition {
  return defineXlator({
    type: 'testing/recorder',
    options: {},
    create(self) {
      const observer = `${client} ${self.graph.id}`
      const opens = new WeakMap<Fd, Open>()
      const openOf = (fd: Fd): Open => {
        const open = opens.get(fd) ?? { at: history.now(), flags: fd.flags, listed: new Set() }
        opens.set(fd, open)
        return open
      }
      const recorded =
        (fop: PlainFop): AnyFop =>
        async (ctx, args) => {
          const target = fop === 'copy_file_range' ? (args as { target: Fd }).target : undefined
          const {
            loc,
            creator,
            fd = creator ?? target,
          } = args as { loc?: Loc; fd?: Fd; creator?: Fd }
          // The workload sends a stat by gfid only for a file that it has open.
          const through =
            fd ?? (fop === 'stat' && loc?.name === '' ? [...loc.inode.fds][0] : undefined)
          const meaning = SEMANTICS[fop]
          const call = history.begin({ client, observer, fop, open: through && openOf(through) })
          const context = { call, cells, history }
          const inode = loc?.inode ?? fd?.inode
          call.gfid = inode?.linked === true ? idOf(inode.gfid) : undefined
          call.text = [loc?.name && entryOf(loc), call.gfid].filter(Boolean).join(' ')
          call.buffered =
            (fop === 'writev' && !isSynchronous(fd)) || fop === 'fsetattr' || creator !== undefined
          meaning?.request?.(context, args as never)
          let reply = await (self.child[fop] as AnyFop)(ctx, args)
          // As the library does (client/src/open-file.ts): the graph may no longer have write-behind.
          if (fop === 'fsync' && fd !== undefined)
            reply = self.graph.lostWrites.reportFailure(fd, reply) ?? reply
          recordReply(context, args, reply)
          return reply
        }
      const fops = Object.keys(SEMANTICS) as PlainFop[]
      return Object.fromEntries(fops.map(fop => [fop, recorded(fop)]))
    },
  })
}

/** Ends a call, and adds what its reply claims. */
export function recordReply(context: Context, args: object, reply: Reply<PlainFop>): void {
  const { call, history } = context
  const meaning = SEMANTICS[call.fop as PlainFop]
  call.finish?.()
  if (history.deaths.has(call.client)) return
  const claims = reply.ok
    ? meaning?.success?.(context, args as never, reply as never)
    : meaning?.failure === undefined
      ? defaultFailure(args, reply.errno)
      : meaning.failure(context, args as never, reply.errno)
  call.claims.push(...[claims ?? []].flat())
  history.end(call, reply.ok ? 0 : reply.errno)
}

function isSynchronous(fd: Fd | undefined): boolean {
  return ((fd?.flags ?? 0) & OpenFlag.DSYNC) !== 0
}
