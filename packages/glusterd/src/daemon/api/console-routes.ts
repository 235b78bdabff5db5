/** Serves the web console. Its files hold no data of the pool, so they need no token. */

import { ManagementError } from '@ashlar/contract'
import type { Env } from '@ashlar/core'
import type { FastifyInstance } from 'fastify'
import { CONSOLE_DIRECTORY } from '../../console-directory.ts'
import { type ConsoleFiles, readConsoleFiles } from './console-files.ts'

const ROUTE = { config: { access: 'public' }, schema: { hide: true } } as const
/** The name of an asset contains a hash of its content. */
const CACHE_FOREVER = 'public, max-age=31536000, immutable'

/** Nothing from other origins, no inline script, and inline styles only with the nonce. */
function contentSecurityPolicy(nonce: string): string {
  return [
    "default-src 'none'",
    "script-src 'self'",
    `style-src 'self' 'nonce-${nonce}'`,
    "img-src 'self' data:",
    "font-src 'self'",
    "connect-src 'self'",
    "base-uri 'none'",
    "form-action 'none'",
    "frame-ancestors 'none'",
  ].join('; ')
}

export function consoleRoutes(app: FastifyInstance, env: Env): void {
  let loading: Promise<ConsoleFiles> | undefined
  /** Reads the files at the first request, and again after a failure. */
  const files = (): Promise<ConsoleFiles> =>
    (loading ??= readConsoleFiles(CONSOLE_DIRECTORY).catch((error: NodeJS.ErrnoException) => {
      loading = undefined
      throw new ManagementError('INTERNAL', `The console's files cannot be read: ${error.code}`)
    }))

  app.get('/', ROUTE, async (_request, reply) => {
    const { page } = await files()
    const nonce = env.random.bytes(16).toString('hex')
    return reply
      .type('text/html; charset=utf-8')
      .header('content-security-policy', contentSecurityPolicy(nonce))
      .send(page.replaceAll('CSP_NONCE', nonce))
  })

  app.get<{ Params: { name: string } }>('/assets/:name', ROUTE, async (request, reply) => {
    const asset = (await files()).assets.get(request.params.name)
    if (asset === undefined) {
      const missing = new ManagementError('REQUEST_INVALID', `There is no ${request.url}`)
      return reply.code(404).send(missing.body)
    }
    reply.type(asset.type).header('cache-control', CACHE_FOREVER).header('vary', 'accept-encoding')
    if (!/\bgzip\b/.test(request.headers['accept-encoding'] ?? '')) return reply.send(asset.plain)
    return reply.header('content-encoding', 'gzip').send(asset.gzipped)
  })
}
