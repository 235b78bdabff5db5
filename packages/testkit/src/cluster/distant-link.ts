/** DistantLink: a TCP relay on the loopback interface that delays, counts and cuts the traffic to a port. */

import { connect, createServer, type Server, type Socket } from 'node:net'

/** In flight in each direction, as a TCP window limits it. */
const WINDOW_BYTES = 6 * 1024 * 1024

export class DistantLink implements AsyncDisposable {
  /** Of both directions, without the headers of TCP and IP. */
  bytes = 0
  readonly #server: Server
  readonly #sockets = new Set<Socket>()
  readonly #delayMs: number
  #cut = false

  private constructor(target: number, roundTripMs: number) {
    this.#delayMs = roundTripMs / 2
    this.#server = createServer({ allowHalfOpen: true, noDelay: true }, near => {
      if (this.#cut) return void near.destroy()
      const far = connect({ host: '127.0.0.1', port: target, allowHalfOpen: true, noDelay: true })
      this.#forward(near, far)
      this.#forward(far, near)
    })
  }

  static async open(target: number, roundTripMs: number): Promise<DistantLink> {
    const link = new DistantLink(target, roundTripMs)
    await new Promise<void>(resolve => link.#server.listen(0, '127.0.0.1', resolve))
    return link
  }

  get port(): number {
    return (this.#server.address() as { port: number }).port
  }

  /** Returns an invitation of geo-replication that leads through this link, and nowhere else. */
  reroute(invitation: string): string {
    const [, prefix = '', text = ''] = /^(ashlar_geo_)(.*)$/.exec(invitation) ?? []
    const pairing = {
      ...(JSON.parse(Buffer.from(text, 'base64url').toString()) as object),
      port: this.port,
      hosts: [],
    }
    return prefix + Buffer.from(JSON.stringify(pairing)).toString('base64url')
  }

  setCut(cut: boolean): void {
    this.#cut = cut
    if (cut) for (const socket of this.#sockets) socket.destroy()
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.setCut(true)
    await new Promise(resolve => this.#server.close(resolve))
  }

  #forward(from: Socket, to: Socket): void {
    let inFlight = 0
    const later = (action: () => void): void => void setTimeout(action, this.#delayMs)
    this.#sockets.add(from)
    from.on('data', (data: Buffer) => {
      this.bytes += data.length
      inFlight += data.length
      if (inFlight > WINDOW_BYTES) from.pause()
      later(() =>
        to.write(data, () => {
          inFlight -= data.length
          if (inFlight <= WINDOW_BYTES) from.resume()
        }),
      )
    })
    from.on('end', () => later(() => to.end()))
    from.on('error', () => to.destroy())
    from.on('close', () => this.#sockets.delete(from))
  }
}
