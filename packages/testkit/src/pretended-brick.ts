/** PretendedBrick: the control socket of a fake brick in the test's process. It serves only `exclude`. */

import { Dict, Errno, silentLog, systemClock, systemRandom } from '@ashlar/core'
import { CONTROL_ENVELOPE, type ControlRequest } from '@ashlar/host'
import { type IncomingCall, RpcServer, tcpNetwork } from '@ashlar/transport'
import { AcceptStatus, brickProgram } from '@ashlar/wire'

type Call = IncomingCall<{ input: Dict | undefined }>

export class PretendedBrick {
  excludesClients = false
  /** Runs before the reply to each `exclude`. If it throws, the reply is that error. */
  onExclude: (wasInForce: boolean) => void = () => {}
  readonly #server = new RpcServer({
    env: { clock: systemClock, random: systemRandom(), network: tcpNetwork(), log: silentLog },
    programs: [{ program: brickProgram, handle: call => this.#operate(call as Call) }],
  })

  async listen(socket: string): Promise<void> {
    await this.#server.listen({ path: socket })
  }

  close(): Promise<void> {
    return this.#server.close()
  }

  #operate(call: Call): void {
    const text = call.args.input?.getString(CONTROL_ENVELOPE.requestKey)
    const request = JSON.parse(text ?? '{}') as ControlRequest
    if (request.kind !== 'exclude') return call.refuse(AcceptStatus.PROC_UNAVAIL)
    const wasInForce = this.excludesClients
    const output = new Dict()
    try {
      this.onExclude(wasInForce)
    } catch (error) {
      return call.reply({ ret: -1, errno: Errno.EINVAL, output, errstr: (error as Error).message })
    }
    this.excludesClients = request.ms > 0
    output.setString(CONTROL_ENVELOPE.resultKey, JSON.stringify({ wasInForce }))
    call.reply({ ret: 0, errno: 0, output, errstr: '' })
  }
}
