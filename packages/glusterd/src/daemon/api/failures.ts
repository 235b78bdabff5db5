/**
 * The error responses of every route.
 */

import { ManagementError } from '@ashlar/contract'
import type { Log } from '@ashlar/core'
import type { FastifyError, FastifyInstance } from 'fastify'

/** A validation error lists every wrong value. */
const MESSAGE_CHARACTERS_MAX = 2_000

export function replyWithErrors(app: FastifyInstance, log: Log): void {
  app.setErrorHandler<FastifyError | ManagementError>((error, request, reply) => {
    if (error instanceof ManagementError) {
      if (error.code === 'UNAUTHENTICATED') reply.header('www-authenticate', 'Bearer')
      return reply.code(error.httpStatus).send(error.body)
    }
    if (error.statusCode !== undefined && error.statusCode < 500) {
      const long = error.message.length > MESSAGE_CHARACTERS_MAX
      const message = long ? `${error.message.slice(0, MESSAGE_CHARACTERS_MAX)} …` : error.message
      const refused = new ManagementError('REQUEST_INVALID', message)
      return reply.code(error.statusCode).send(refused.body)
    }
    log.error('a request failed', { reason: error.stack ?? error.message })
    // The message of an unexpected error may quote anything, including a volfile.
    const message = request.caller?.role === 'admin' ? error.message : "See glusterd's log"
    const broken = new ManagementError('INTERNAL', message)
    return reply.code(broken.httpStatus).send(broken.body)
  })
  app.setNotFoundHandler((request, reply) => {
    const refused = new ManagementError('REQUEST_INVALID', `There is no ${request.url}`)
    return reply.code(404).send(refused.body)
  })
}
