/** Serves gRPC services on a Unix socket. Requests hold secrets, and are never logged whole. */

import { mkdirSync, rmSync, statSync } from 'node:fs'
import { dirname } from 'node:path'
import type { Log } from '@ashlar/core'
import { type handleUnaryCall, Server, ServerCredentials, status } from '@grpc/grpc-js'
import { codecOf } from './codec.ts'
import { type Handlers, type Service, SERVICES, type Services } from './services.ts'
import { statusOf } from './status.ts'

/** The message travels in a header, and can quote a caller's text. */
const MESSAGE_CHARACTERS_MAX = 1000
const SOCKET_PATH_BYTES_MAX = 107
const QUERY = /Get|Probe|Validate/

type Request = { readonly volumeId?: string; readonly name?: string }
type Handler = (request: Request) => object | Promise<object>

/** Resolves with a function that waits for the running calls, also cancelled ones, and removes the socket. */
export async function serve(
  log: Log,
  socket: string,
  services: { readonly [S in keyof Services]?: Handlers<S> },
): Promise<() => Promise<void>> {
  const server = new Server({ 'grpc.enable_channelz': 0 })
  const running = new Set<Promise<void>>()
  let stopping = false
  for (const [name, handlers] of Object.entries(services)) {
    const service: Service = SERVICES[name as keyof Services]
    for (const [method, [input, output]] of Object.entries(service)) {
      const handler = (handlers as Record<string, unknown>)[method] as Handler
      const unary: handleUnaryCall<Request, object> = ({ request }, reply) => {
        if (stopping) return reply({ code: status.UNAVAILABLE, details: 'the plug-in is stopping' })
        const volume = request.volumeId ?? request.name
        const call = Promise.resolve(request)
          .then(handler)
          .then(
            result => {
              if (volume !== undefined && !QUERY.test(method)) log.info(method, { volume })
              reply(null, result)
            },
            (error: Error) => {
              const details = error.message.slice(0, MESSAGE_CHARACTERS_MAX).toWellFormed()
              log.warning(`${method} has failed`, { volume, status: statusOf(error), details })
              reply({ code: status[statusOf(error)], details })
            },
          )
        running.add(call)
        void call.finally(() => running.delete(call))
      }
      server.register(
        `/${name}/${method}`,
        unary,
        codecOf(output).encode,
        codecOf(input).decode,
        'unary',
      )
    }
  }
  await listen(server, socket)
  return async () => {
    stopping = true
    await Promise.all(running)
    await new Promise(resolve => setImmediate(resolve))
    server.forceShutdown()
  }
}

function listen(server: Server, socket: string): Promise<void> {
  if (Buffer.byteLength(socket) > SOCKET_PATH_BYTES_MAX)
    throw new Error(`the socket's path ${socket} is longer than ${SOCKET_PATH_BYTES_MAX} bytes`)
  mkdirSync(dirname(socket), { recursive: true, mode: 0o750 })
  if (statSync(socket, { throwIfNoEntry: false })?.isSocket() === true) rmSync(socket)
  return new Promise((resolve, reject) =>
    server.bindAsync(`unix:${socket}`, ServerCredentials.createInsecure(), error =>
      error === null ? resolve() : reject(error),
    ),
  )
}
