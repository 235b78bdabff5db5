/** `gf_attach -d SOCKET BRICK`: stops a brick through its control socket. Behind bin/gf_attach. */

import { Dict } from '@ashlar/core'
import { isFailure } from '@ashlar/transport'
import { brickProgram } from '@ashlar/wire'
import { withRpcClient } from '../diagnostics/rpc-session.ts'

const REPLY_MS_MAX = 30_000
const USAGE = `Usage: gf_attach -d SOCKET BRICK-PATH
Stops the brick. Attaching is not available: glusterd chooses the process of each brick.
`

/** Resolves with the exit status. */
export async function main(argv: readonly string[]): Promise<number> {
  const [flag, socket = '', name = ''] = argv
  if (flag !== '-d' || argv.length !== 3 || socket === '' || name === '') {
    process.stderr.write(USAGE)
    return 1
  }
  const row = brickProgram.procedures.TERMINATE
  try {
    const reply = await withRpcClient({ path: socket }, REPLY_MS_MAX, client =>
      client.call(brickProgram, row, { name, op: row.num, input: new Dict(), dict: new Dict() }),
    )
    if (isFailure(reply)) throw new Error('the process did not accept the request')
    if (reply.ret < 0) throw new Error(reply.errstr)
    process.stdout.write('OK\n')
    return 0
  } catch (error) {
    process.stderr.write(`gf_attach: ${socket}: ${(error as Error).message}\n`)
    return 1
  }
}
