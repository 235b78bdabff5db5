/** glusterd's side of the control call to a brick of this server (host/src/brick-control.ts). */

import { Dict, type Env } from '@ashlar/core'
import { CONTROL_ENVELOPE, type ControlRequest, type ControlResult } from '@ashlar/host'
import { ANSWER_MS_MAX, callProcess } from './control-call.ts'

/** `message` is undefined if the brick cannot be reached or does not reply in time. */
export type BrickReply<T> =
  | { readonly ok: true; readonly result: T }
  | { readonly ok: false; readonly message: string | undefined }

export async function callBrick<R extends ControlRequest>(
  env: Env,
  brick: { readonly socket: string; readonly path: string },
  request: R,
  answerMs: number = ANSWER_MS_MAX,
): Promise<BrickReply<ControlResult<R['kind']>>> {
  const { operation, requestKey, resultKey } = CONTROL_ENVELOPE
  const input = new Dict().setString(requestKey, JSON.stringify(request))
  const reply = await callProcess(env, brick.socket, operation, {
    name: brick.path,
    input,
    answerMs,
  })
  const result = reply?.output.getString(resultKey)
  if (result === undefined) return { ok: false, message: reply?.message }
  return { ok: true, result: JSON.parse(result) }
}
