/**
 * LockstepLink: a TCP relay between a mount and its bricks that counts the round trips a command
 * waits for. It holds all replies until the command, the mount and the bricks are idle, and then
 * releases them together. Concurrent requests thus share a round trip, and an asynchronous request
 * travels with the next one that the command waits for. The result is the depth of the chain of
 * waits, as on a link whose delay dwarfs all processing.
 */

import { spawn } from 'node:child_process'
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net'
import { setImmediate, setTimeout } from 'node:timers/promises'
import { watchFops } from '../counted-network.ts'
import { idleStamp } from './idle.ts'

const POLL_MS = 1
const COMMAND_MS_MAX = 600_000

export interface Traffic {
  readonly roundTrips: number
  /** Requests to all bricks, by name: `LOOKUP`, `COMPOUND(INODELK MKDIR)`. */
  readonly messages: ReadonlyMap<string, number>
}

/** The processes at the two ends of the link. */
export interface LinkEnds {
  readonly mount: number
  readonly bricks: readonly number[]
}

export class LockstepLink implements AsyncDisposable {
  readonly #servers: Server[] = []
  readonly #sockets = new Set<Socket>()
  /** Data from the bricks. Undefined while no command runs, when data passes immediately. */
  #held: [Socket, Buffer][] | undefined
  #heldReplies = 0
  #awaitedReplies = 0
  #chunks = 0
  #messages = new Map<string, number>()

  /** Returns a port on the loopback interface that leads to a brick. */
  async relay(host: string, port: number): Promise<number> {
    const server = createServer({ noDelay: true }, mount =>
      this.#join(mount, connect({ host, port, noDelay: true })),
    )
    this.#servers.push(server)
    await new Promise<void>(resolve => server.listen(0, '127.0.0.1', resolve))
    return (server.address() as AddressInfo).port
  }

  /** Runs a script of bash in `directory`. Rejects if it fails. */
  async count(script: string, directory: string, ends: LinkEnds): Promise<Traffic> {
    this.#messages = new Map()
    this.#held = []
    this.#heldReplies = 0
    // Not spawn's `cwd`: spawn blocks until the child has entered it, which may need this relay.
    const command = spawn('bash', ['-ec', `cd "$0"; ${script}`, directory], {
      env: { ...process.env, LC_ALL: 'C' },
      stdio: ['ignore', 'ignore', 'pipe'],
    })
    let errors = ''
    command.stderr.on('data', (data: Buffer) => (errors += String(data)))
    const closed = new Promise((resolve, reject) =>
      command.on('close', resolve).on('error', reject),
    )
    const deadline = performance.now() + COMMAND_MS_MAX
    let roundTrips = 0
    try {
      while (command.pid !== undefined && command.exitCode === null && !command.signalCode) {
        if (performance.now() > deadline)
          throw new Error(`${script}: not finished within ${COMMAND_MS_MAX} ms`)
        if (await this.#isStalled(command.pid, ends)) {
          if (this.#heldReplies > 0) roundTrips += 1
          this.#release()
        } else await setTimeout(POLL_MS)
      }
    } finally {
      this.#release()
      this.#held = undefined
      command.kill('SIGKILL')
    }
    if ((await closed) !== 0) throw new Error(`${script} failed: ${errors}`)
    return { roundTrips, messages: new Map(this.#messages) }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const socket of this.#sockets) socket.destroy()
    for (const server of this.#servers) await new Promise(resolve => server.close(resolve))
  }

  /** True if only the held data can bring progress. */
  async #isStalled(command: number, ends: LinkEnds): Promise<boolean> {
    if (this.#held?.length === 0) return false
    const before = this.#stamp(command, ends)
    if (before === undefined) return false
    // Two turns of the event loop include a poll of the sockets.
    await setImmediate()
    await setImmediate()
    return this.#stamp(command, ends) === before
  }

  #stamp(command: number, ends: LinkEnds): string | undefined {
    // State D means a wait for the mount in a client, but a wait for the disk in a brick. An idle
    // brick that owes a reply has queued a lock request.
    const bricks = this.#awaitedReplies === 0 ? '' : idleStamp(ends.bricks, 'RD')
    if (bricks === undefined) return undefined
    const client = idleStamp([command, ends.mount], 'R')
    return client === undefined ? undefined : `${this.#chunks} ${bricks} ${client}`
  }

  #release(): void {
    for (const [socket, data] of this.#held?.splice(0) ?? []) socket.write(data)
    this.#heldReplies = 0
  }

  #join(mount: Socket, brick: Socket): void {
    let awaited = 0
    const { out, back } = watchFops(name => {
      this.#messages.set(name, (this.#messages.get(name) ?? 0) + 1)
      awaited += 1
      this.#awaitedReplies += 1
      return () => {
        awaited -= 1
        this.#awaitedReplies -= 1
        this.#heldReplies += 1
      }
    })
    mount.on('data', (data: Buffer) => {
      this.#chunks += 1
      out.received(Buffer.from(data), data.length)
      brick.write(data)
    })
    brick.on('data', (data: Buffer) => {
      this.#chunks += 1
      back.received(Buffer.from(data), data.length)
      if (this.#held === undefined) mount.write(data)
      else this.#held.push([mount, data])
    })
    brick.on('close', () => (this.#awaitedReplies -= awaited))
    for (const socket of [mount, brick]) {
      this.#sockets.add(socket)
      // An error is followed by 'close'.
      socket.on('error', () => undefined)
      socket.on('close', () => {
        this.#sockets.delete(socket)
        mount.destroy()
        brick.destroy()
      })
    }
  }
}
