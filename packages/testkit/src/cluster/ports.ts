/** TCP ports for test daemons, allocated without collisions between parallel test processes. */

import { createServer, type ListenOptions, type Server } from 'node:net'

/** glusterd listens on its `--port` and on the next three ports. */
export const PORT_BLOCK_SIZE = 4

// Below GlusterFS's 24007 and below the ephemeral range (32768 and up), so that the kernel never assigns
// one of these ports to an outgoing connection while a daemon is being restarted.
const FIRST_PORT = 12_000
const BLOCK_COUNT = 2_500

/**
 * Returns the first of `PORT_BLOCK_SIZE` consecutive free TCP ports. The block stays reserved until this
 * process exits, so a daemon can be stopped and restarted on it.
 *
 * The reservation is a listening socket in Linux's abstract namespace: binding it is atomic across
 * processes, and the kernel releases it even if the process is killed.
 */
export async function reservePortBlock(): Promise<number> {
  const start = Math.floor(Math.random() * BLOCK_COUNT)
  for (let step = 0; step < BLOCK_COUNT; step++) {
    const port = FIRST_PORT + ((start + step) % BLOCK_COUNT) * PORT_BLOCK_SIZE
    const reservation = await tryListen({ path: `\0ashlar-test-ports-${port}` })
    if (reservation === undefined) continue
    if (await isBlockFree(port)) {
      reservation.unref()
      return port
    }
    await close(reservation)
  }
  throw new Error(`no ${PORT_BLOCK_SIZE} consecutive free TCP ports from ${FIRST_PORT} up`)
}

async function isBlockFree(first: number): Promise<boolean> {
  for (let port = first; port < first + PORT_BLOCK_SIZE; port++) {
    const probe = await tryListen({ port, host: '0.0.0.0' })
    if (probe === undefined) return false
    await close(probe)
  }
  return true
}

/** Returns undefined if the address is in use. */
function tryListen(address: ListenOptions): Promise<Server | undefined> {
  return new Promise((resolve, reject) => {
    const server = createServer(socket => socket.destroy())
    server.once('error', (error: NodeJS.ErrnoException) =>
      error.code === 'EADDRINUSE' ? resolve(undefined) : reject(error),
    )
    server.listen(address, () => resolve(server))
  })
}

function close(server: Server): Promise<void> {
  return new Promise(resolve => server.close(() => resolve()))
}
