/**
 * API tokens. The definition holds the SHA-256 of each, so every server can check a token, also
 * without quorum. A token has 256 random bits, which makes a slow password hash unnecessary.
 */

import { createHash } from 'node:crypto'
import {
  API_LIMITS,
  type CreatedToken,
  type CreateTokenRequest,
  ManagementError,
  type RevokedToken,
  type TokenView,
  tokenView,
} from '@ashlar/contract'
import * as z from 'zod'
import type { CommandContext } from '../shared/command-context.ts'
import { updateSection } from '../../pool/sections.ts'
import { CLIENT_ACCESS } from '../../model/definition/client-access.ts'
import type { Definition } from '../../model/definition/definition.ts'
import { Section } from '../../model/definition/section.ts'
import { isoTime } from './iso-time.ts'

const TOKEN_BYTES = 32
/** Lets secret scanners recognize a leaked token. */
const TOKEN_PREFIX = 'ashlar_'
/** A stolen token must be revocable while server quorum is lost. */
export const WITHOUT_SERVER_QUORUM = { serverQuorum: false }

const tokenRecord = tokenView.extend({ hash: z.string() })
export type TokenRecord = z.infer<typeof tokenRecord>

export const TOKENS = new Section('tokens', z.array(tokenRecord), [])

/** The hashes of the latest revoked tokens and clients, oldest first. See `CarriedRevocations`. */
export const TOMBSTONES = new Section('revoked', z.array(z.string()), [])
export const TOMBSTONES_MAX = 1024

/** Removes the tokens and clients that have these hashes, and records their tombstones. */
export function withRevoked(definition: Definition, hashes: readonly string[]): Definition {
  const tokens = TOKENS.read(definition).filter(({ hash }) => !hashes.includes(hash))
  const earlier = TOMBSTONES.read(definition).filter(hash => !hashes.includes(hash))
  const tombstones = [...earlier, ...hashes].slice(-TOMBSTONES_MAX)
  const next = TOMBSTONES.write(TOKENS.write(definition, tokens), tombstones)
  const access = CLIENT_ACCESS.read(definition)
  const clients = access.clients.filter(({ fingerprint }) => !hashes.includes(fingerprint))
  // Writing the section raises the format, which the revocation of a token must not do.
  if (clients.length === access.clients.length) return next
  return CLIENT_ACCESS.write(next, { ...access, clients })
}

export function hashOf(secret: string): string {
  return createHash('sha256').update(secret).digest('hex')
}

export function listTokens({ pool }: CommandContext): TokenView[] {
  return TOKENS.read(pool.state.definition).map(viewOf)
}

export function createToken(
  context: CommandContext,
  { name, role }: CreateTokenRequest,
): Promise<CreatedToken> {
  const { pool } = context
  return context.change(async () => {
    const token = `${TOKEN_PREFIX}${pool.env.random.bytes(TOKEN_BYTES).toString('hex')}`
    const record = { name, role, created: isoTime(pool.env.clock), hash: hashOf(token) }
    await updateSection(pool, TOKENS, tokens => {
      if (tokens.some(other => other.name === name)) {
        throw new ManagementError('TOKEN_EXISTS', `Token ${name} already exists`)
      }
      if (tokens.length < API_LIMITS.tokens) return [...tokens, record]
      throw new ManagementError('LIMIT_EXCEEDED', `A pool has at most ${API_LIMITS.tokens} tokens`)
    })
    const { warnings } = await context.apply()
    return { ...viewOf(record), token, warnings: [...warnings] }
  }, WITHOUT_SERVER_QUORUM)
}

/** When it resolves, the servers that the warnings do not name reject the token. */
export function revokeToken(context: CommandContext, name: string): Promise<RevokedToken> {
  const find = (tokens: readonly TokenRecord[]): TokenRecord => {
    const record = tokens.find(each => each.name === name)
    if (record !== undefined) return record
    throw new ManagementError('TOKEN_NOT_FOUND', `Token ${JSON.stringify(name)} does not exist`)
  }
  return context.change(async () => {
    const record = find(TOKENS.read(context.pool.state.definition))
    await context.pool.store.update(definition =>
      withRevoked(definition, [find(TOKENS.read(definition)).hash]),
    )
    const { warnings } = await context.apply()
    return { ...viewOf(record), warnings: [...warnings] }
  }, WITHOUT_SERVER_QUORUM)
}

function viewOf({ name, role, created }: TokenRecord): TokenView {
  return { name, role, created }
}
