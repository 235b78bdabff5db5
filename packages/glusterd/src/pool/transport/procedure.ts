/**
 * Procedure: one call of the pool API, which runs between the glusterds of a pool as JSON over
 * mutually authenticated TLS. Servers of different releases call each other, so a new member of a
 * request or reply must be optional.
 */

import * as z from 'zod'

export interface Procedure<Request = unknown, Reply = unknown> {
  readonly name: string
  /** It is not restricted to members, and checks its caller itself. */
  readonly open?: true
  readonly request: z.ZodType<Request>
  readonly reply: z.ZodType<Reply>
}

export type RequestOf<P extends Procedure> = z.infer<P['request']>
export type ReplyOf<P extends Procedure> = z.infer<P['reply']>

export interface Caller {
  /** Of the key that the TLS handshake has proved. */
  readonly fingerprint: string
  readonly address: string
  /** The source port. A call within one server has none. */
  readonly port?: number | undefined
  /** Set if the key is that of a server in the definition. */
  readonly uuid: string | undefined
}

export interface Handler {
  readonly procedure: Procedure
  readonly run: (request: unknown, caller: Caller) => unknown
}

export function procedure<Request, Reply>(
  name: string,
  declaration: Omit<Procedure<Request, Reply>, 'name'>,
): Procedure<Request, Reply> {
  return { name, ...declaration }
}

export function handle<Request, Reply>(
  served: Procedure<Request, Reply>,
  run: (request: Request, caller: Caller) => Promise<NoInfer<Reply>> | NoInfer<Reply>,
): Handler {
  return { procedure: served, run: run as Handler['run'] }
}
