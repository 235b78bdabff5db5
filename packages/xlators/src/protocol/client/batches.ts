/** Sends batches (core/batches.ts) to a brick that offers them. */

import {
  type BatchLink,
  type BatchResults,
  type Ctx,
  Errno,
  type Failure,
  failure,
} from '@ashlar/core'
import { isFailure, NOT_CONNECTED } from '@ashlar/transport'
import { batchProgram, type Procedure } from '@ashlar/wire'
import type { Link } from './link.ts'

const { READ, WRITE, RELEASE } = batchProgram.procedures
const MALFORMED = failure(Errno.EIO)

export function batchLink(link: Link): BatchLink {
  const { peer } = link

  async function call<Q, R extends { ret: number; errno: number }>(
    row: Procedure<Q, R>,
    ctx: Ctx,
    args: Q,
  ): Promise<R | Failure> {
    if (!peer.ready || peer.liveness.fenced) return NOT_CONNECTED
    if (!peer.batches) return failure(Errno.EOPNOTSUPP)
    const reply = await peer.rpc.call(batchProgram, row, args, link.credential(ctx))
    return isFailure(reply) || reply.ret >= 0 ? reply : failure(reply.errno)
  }

  return {
    isOffered: () => peer.ready && peer.batches,

    async read(ctx, request) {
      const reply = await call(READ, ctx, request)
      if (isFailure(reply)) return reply
      const { files } = reply
      return files.length > request.names.length ? MALFORMED : { ok: true, files }
    },

    write: async (ctx, request) => resultsOf(await call(WRITE, ctx, request), request.files.length),

    release: async (ctx, request) =>
      resultsOf(await call(RELEASE, ctx, request), request.files.length),
  }
}

function resultsOf(reply: { errnos: readonly number[] } | Failure, count: number): BatchResults {
  if (isFailure(reply)) return reply
  return reply.errnos.length === count ? { ok: true, errnos: reply.errnos } : MALFORMED
}
