/**
 * JsonCall: a request and its result as JSON in an `ipc` fop. Each side checks what it receives
 * against a schema. Where that leaves a command's arguments open, its handler must check them.
 */

import { type Ctx, Dict, Errno, type Failure, failure, type Fops, type Reply } from '@ashlar/core'
import * as z from 'zod/mini'

/** The result of a command that can fail with a message. `transient`: a new session may succeed. */
export const commandResult = z.union([
  z.object({ error: z.string(), transient: z.optional(z.boolean()) }),
  z.object({ value: z.unknown() }),
])
export type CommandResult = z.infer<typeof commandResult>

interface Part<T> {
  /** In xdata. */
  readonly key: string
  readonly schema: z.ZodMiniType<T>
}

export class JsonCall<Request, Result> {
  readonly op: number
  readonly #request: Part<Request>
  readonly #result: Part<Result>

  /** The op is the four ASCII letters of `tag`. GlusterFS uses 0 to 2. */
  constructor(tag: string, request: Part<Request>, result: Part<Result>) {
    this.op = Buffer.from(tag).readUInt32BE()
    this.#request = request
    this.#result = result
  }

  /** Fails with EOPNOTSUPP on a brick that lacks the call, and with EPROTO if its result is malformed. */
  async send(
    brick: Pick<Fops, 'ipc'>,
    ctx: Ctx,
    request: Request,
    xdata = new Dict(),
  ): Promise<{ readonly ok: true; readonly result: Result; readonly xdata: Dict } | Failure> {
    const reply = await brick.ipc(ctx, {
      op: this.op,
      xdata: encode(this.#request, request, xdata),
    })
    if (!reply.ok) return reply
    if (reply.xdata?.has(this.#result.key) !== true) return failure(Errno.EOPNOTSUPP)
    const result = decode(this.#result, reply.xdata)
    return result === undefined ? failure(Errno.EPROTO) : { ok: true, result, xdata: reply.xdata }
  }

  /** Undefined if the request is malformed. */
  requestIn(xdata: Dict | undefined): Request | undefined {
    return decode(this.#request, xdata)
  }

  reply(result: Result, xdata = new Dict()): Reply<'ipc'> {
    return { ok: true, xdata: encode(this.#result, result, xdata) }
  }
}

function encode<T>({ key }: Part<T>, value: T, xdata: Dict): Dict {
  return xdata.setBytes(key, Buffer.from(JSON.stringify(value)))
}

function decode<T>({ key, schema }: Part<T>, xdata: Dict | undefined): T | undefined {
  try {
    return schema.parse(JSON.parse(xdata?.getBytes(key)?.toString() ?? ''))
  } catch {
    return undefined
  }
}
