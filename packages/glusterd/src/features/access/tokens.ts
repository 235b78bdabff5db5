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
import type { Definition } from '../../model/definition/definition.ts'
import { Section } from '../../model/definition/section.ts'
import { grantedAccess, revoke } from '../shared/revoke.ts'
import { isoTime } from './iso-time.ts'

const TOKEN_BYTES = 32
/** Lets secret scanners recognize a leaked token. */
const TOKEN_PREFIX = 'ashlar_'
/** A stolen token must be replaceable while server quorum is lost. */
export const WITHOUT_SERVER_QUORUM = { serverQuorum: false }

const tokenRecord = tokenView.extend({ hash: z.string() })
export type TokenRecord = z.infer<typeof tokenRecord>

export const TOKENS = new Section('tokens', z.array(tokenRecord), [])

export function withoutTokens(definition: Definition, ids: readonly string[]): Definition {
  const all = TOKENS.read(definition)
  const rest = all.filter(({ hash }) => !ids.includes(hash))
  return rest.length === all.length ? definition : TOKENS.write(definition, rest)
}

export function hashOf(secret: string): string {
  return createHash('sha256').update(secret).digest('hex')
}

export function listTokens({ pool }: CommandContext): TokenView[] {
  return TOKENS.read(pool.revocations.enforced).map(viewOf)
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
export async function revokeToken(context: CommandContext, name: string): Promise<RevokedToken> {
  const record = TOKENS.read(await grantedAccess(context)).find(each => each.name === name)
  if (record === undefined)
    throw new ManagementError('TOKEN_NOT_FOUND', `Token ${JSON.stringify(name)} does not exist`)
  const notices = await revoke(context, [record.hash])
  const { warnings } = await context.apply()
  return { ...viewOf(record), warnings: [...notices, ...warnings] }
}

function viewOf({ name, role, created }: TokenRecord): TokenView {
  return { name, role, created }
}
