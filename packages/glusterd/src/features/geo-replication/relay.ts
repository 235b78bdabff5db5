/** Relay: connects the CONNECT requests of workers, on the API's port, to their receivers. */

import type { IncomingMessage } from 'node:http'
import { connect } from 'node:net'
import type { Duplex } from 'node:stream'
import { GEO_REFUSAL_HEADER, GEO_STREAM_TARGET, ManagementError } from '@ashlar/contract'
import { onBug } from '@ashlar/core'
import type { FastifyInstance } from 'fastify'
import type { Volume } from '../../model/volume/volume.ts'
import type { CommandContext } from '../shared/command-context.ts'
import { refused, type Secondaries } from './secondaries.ts'
import type { ReceiverService } from './services.ts'

export class Relay {
  readonly #context: CommandContext
  readonly #secondaries: Secondaries
  readonly #receivers: ReceiverService
  readonly #open = new Map<Duplex, IncomingMessage>()

  constructor(context: CommandContext, secondaries: Secondaries, receivers: ReceiverService) {
    this.#context = context
    this.#secondaries = secondaries
    this.#receivers = receivers
  }

  install({ server }: FastifyInstance): void {
    server.on('connect', (request: IncomingMessage, socket: Duplex) => {
      socket.on('error', () => socket.destroy())
      this.#relay(request, socket)
        .catch((error: unknown) => {
          if (!(error instanceof ManagementError)) throw error
          const refusal = `${GEO_REFUSAL_HEADER}: ${error.code} ${encodeURIComponent(error.message)}`
          socket.end(`HTTP/1.1 ${error.httpStatus} Refused\r\n${refusal}\r\n\r\n`, () =>
            socket.destroy(),
          )
        })
        .catch((error: unknown) => {
          socket.destroy()
          onBug(this.#context.pool.env, 'relaying a worker')(error)
        })
    })
  }

  /** Closes the connections that the definition no longer allows, or all. */
  follow(all = false): void {
    for (const [socket, request] of this.#open) {
      try {
        if (all) socket.destroy()
        else this.#admit(request)
      } catch {
        socket.destroy()
      }
    }
  }

  #admit({ url, headers }: IncomingMessage): Volume {
    const { volume, secondary } = this.#secondaries.authenticate(headers.authorization)
    if (url !== GEO_STREAM_TARGET)
      throw new ManagementError(
        'NOT_AVAILABLE',
        'The secondary runs an earlier release than the primary',
      )
    if (secondary.state !== 'receiving') throw refused(`Volume ${volume.name} has no primary`)
    return volume
  }

  async #relay(request: IncomingMessage, socket: Duplex): Promise<void> {
    const path = await this.#receivers.request(this.#admit(request))
    const receiver = connect(path)
    await new Promise((resolve, reject) => {
      receiver.once('connect', resolve)
      receiver.on('error', ({ message }) =>
        reject(new ManagementError('INTERNAL', `The receiver is not running: ${message}`)),
      )
    })
    if (socket.destroyed) return void receiver.destroy()
    this.#open.set(socket, request)
    socket.once('close', () => this.#open.delete(socket) && receiver.destroy())
    receiver.once('close', () => socket.destroy())
    socket.write('HTTP/1.1 200 OK\r\n\r\n')
    socket.pipe(receiver).pipe(socket)
    this.follow()
  }
}
