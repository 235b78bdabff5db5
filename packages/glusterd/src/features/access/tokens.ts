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

const tokenRecord = tokenView
  .omit({ volume: true })
  .extend({ hash: z.string(), volumeId: z.string().optional() })
export type TokenRecord = z.infer<typeof tokenRecord>

export const TOKENS = new Section('tokens', z.array(tokenRecord), [])
/** Stored pools have these tokens in a section of their own. */
const QUOTA_TOKENS = new Section('quota-tokens', z.array(tokenRecord), [])
const SECTIONS = [TOKENS, QUOTA_TOKENS]

export function tokensOf(definition: Definition): TokenRecord[] {
  return SECTIONS.flatMap(section => section.read(definition))
}

export function withoutTokens(definition: Definition, ids: readonly string[]): Definition {
  return SECTIONS.reduce((next, section) => {
    const all = section.read(next)
    const rest = all.filter(({ hash }) => !ids.includes(hash))
    return rest.length === all.length ? next : section.write(next, rest)
  }, definition)
}

export function hashOf(secret: string): string {
  return createHash('sha256').update(secret).digest('hex')
}

export function listTokens({ pool }: CommandContext): TokenView[] {
  return tokensOf(pool.revocations.enforced).map(record => viewOf(record, pool.state.definition))
}

export function createToken(
  context: CommandContext,
  { name, role, volume }: CreateTokenRequest,
): Promise<CreatedToken> {
  const { pool } = context
  if ((role === 'quota') !== (volume !== undefined))
    throw new ManagementError(
      'REQUEST_INVALID',
      'The role quota needs a volume, and no other role takes one',
    )
  return context.change(async () => {
    const volumeId = volume === undefined ? undefined : context.find(volume).id
    const token = `${TOKEN_PREFIX}${pool.env.random.bytes(TOKEN_BYTES).toString('hex')}`
    const record = { name, role, created: isoTime(pool.env.clock), hash: hashOf(token), volumeId }
    await updateSection(pool, role === 'quota' ? QUOTA_TOKENS : TOKENS, (tokens, definition) => {
      const all = tokensOf(definition)
      if (all.some(other => other.name === name)) {
        throw new ManagementError('TOKEN_EXISTS', `Token ${name} already exists`)
      }
      if (all.length < API_LIMITS.tokens) return [...tokens, record]
      throw new ManagementError('LIMIT_EXCEEDED', `A pool has at most ${API_LIMITS.tokens} tokens`)
    })
    const { warnings } = await context.apply()
    return { ...viewOf(record, pool.state.definition), token, warnings: [...warnings] }
  }, WITHOUT_SERVER_QUORUM)
}

/** When it resolves, the servers that the warnings do not name reject the token. */
export async function revokeToken(context: CommandContext, name: string): Promise<RevokedToken> {
  const record = tokensOf(await grantedAccess(context)).find(each => each.name === name)
  if (record === undefined)
    throw new ManagementError('TOKEN_NOT_FOUND', `Token ${JSON.stringify(name)} does not exist`)
  const notices = await revoke(context, [record.hash])
  const { warnings } = await context.apply()
  return { ...viewOf(record, context.pool.state.definition), warnings: [...notices, ...warnings] }
}

function viewOf(
  { name, role, created, volumeId }: TokenRecord,
  { volumes }: Definition,
): TokenView {
  if (role !== 'quota') return { name, role, created }
  const volume = [...volumes.values()].find(({ id }) => id === volumeId)?.name ?? null
  return { name, role, created, volume }
}
