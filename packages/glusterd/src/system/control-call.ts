/**
 * One call to a process of this server over its control socket.
 */

import { existsSync } from 'node:fs'
import { Dict, type Env } from '@ashlar/core'
import { isFailure, RpcClient } from '@ashlar/transport'
import { brickProgram, dumpProgram } from '@ashlar/wire'

/** The default reply timeout. */
export const ANSWER_MS_MAX = 5_000

export interface ProcessReply {
  readonly ret: number
  readonly output: Dict
  readonly message: string
}

export type ProcessOperation =
  'TERMINATE' | 'STATUS' | 'XLATOR_INFO' | 'XLATOR_OP' | 'NODE_STATUS' | 'SVC_ATTACH' | 'SVC_DETACH'

export interface ProcessRequest {
  /** A brick's path, a volfile id, or nothing. */
  readonly name?: string
  /** A dict, or the bytes of a volfile for SVC_ATTACH. */
  readonly input?: Dict | Buffer
  readonly dict?: Dict
  readonly answerMs?: number
}

/** Undefined when the process cannot be reached or does not reply in time. */
export function callProcess(
  env: Env,
  socket: string,
  operation: ProcessOperation,
  request: ProcessRequest,
): Promise<ProcessReply | undefined> {
  const { name = '', input = new Dict(), dict = new Dict(), answerMs = ANSWER_MS_MAX } = request
  const row = brickProgram.procedures[operation as 'STATUS']
  return exchange(env, socket, answerMs, async client => {
    const reply = await client.call(brickProgram, row, {
      name,
      op: row.num,
      input: input as Dict,
      dict,
    })
    if (isFailure(reply)) return undefined
    return { ret: reply.ret, output: reply.output ?? new Dict(), message: reply.errstr }
  })
}

/** True if the process reacts to a ping in any way. The processes of GlusterFS do. */
export async function pingProcess(env: Env, socket: string, timeoutMs: number): Promise<boolean> {
  const ping = (client: RpcClient): Promise<unknown> =>
    client.call(dumpProgram, dumpProgram.procedures.PING, undefined)
  return (await exchange(env, socket, timeoutMs, ping)) !== undefined
}

function exchange<T>(
  env: Env,
  socket: string,
  timeoutMs: number,
  call: (client: RpcClient) => Promise<T>,
): Promise<T | undefined> {
  if (!existsSync(socket)) return Promise.resolve(undefined)
  return new Promise(resolve => {
    const finish = (reply: T | undefined): void => {
      resolve(reply)
      timer.cancel()
      client.stop()
    }
    const timer = env.clock.after(timeoutMs, () => finish(undefined))
    const client: RpcClient = new RpcClient({
      env,
      name: socket,
      address: () => ({ path: socket }),
      connected: () => void call(client).then(finish),
    })
    client.start()
  })
}
