import { mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Env } from '@ashlar/core'
import { expect, onTestFinished, test } from 'vitest'
import type { Plan } from '../../pool/pool-store.ts'
import { emptyDefinition } from '../../model/definition/definition.ts'
import type { LocalState } from '../../store/local-state.ts'
import { CarriedRevocations } from './carried-revocations.ts'
import { Credentials } from './credentials.ts'
import { hashOf, TOKENS, TOMBSTONES, TOMBSTONES_MAX, withRevoked } from './tokens.ts'

const created = '2026-01-01T00:00:00.000Z'
const recovered = TOKENS.write(
  emptyDefinition(100_000),
  ['one', 'two'].map(name => ({ name, role: 'admin', created, hash: hashOf(name) })),
)

/** A server that had revoked token `one`, and has then followed a recovery that still has it. */
function divergedServer() {
  const directory = mkdtempSync(join(tmpdir(), 'ashlar-revocations-'))
  onTestFinished(() => rmSync(directory, { recursive: true }))
  const state = { copyFile: { directory }, definition: withRevoked(recovered, [hashOf('one')]) }
  const start = () => new CarriedRevocations(state as LocalState)
  start().carryInto(recovered)
  state.definition = recovered
  return { directory, state, start }
}

test('a dropped revocation survives restarts, lost quorum and another recovery', async () => {
  const { directory, state, start } = divergedServer()
  const withoutQuorum = { update: () => Promise.reject(new Error('no quorum')) }
  await expect(start().commit(withoutQuorum)).rejects.toThrow('no quorum')
  start().carryInto(recovered)

  const credentials = new Credentials({} as Env)
  credentials.follow(state.definition, start().hashes)
  expect(['one', 'two'].map(token => credentials.ofToken(token)?.name)).toEqual([undefined, 'two'])

  const update = async (plan: Plan) => (state.definition = plan(recovered) ?? recovered)
  await start().commit({ update })
  expect(TOKENS.read(state.definition).map(({ name }) => name)).toEqual(['two'])
  expect(TOMBSTONES.read(state.definition)).toEqual([hashOf('one')])
  expect(readdirSync(directory)).toEqual([])
})

test('a damaged file of revocations is not ignored', () => {
  const { directory, start } = divergedServer()
  writeFileSync(join(directory, 'revocations.json'), '["')
  expect(start).toThrow('revocations.json')
})

test('the oldest tombstones are dropped at the limit', () => {
  const hashes = Array.from({ length: TOMBSTONES_MAX }, (_, n) => String(n))
  const definition = withRevoked(withRevoked(recovered, hashes), ['last'])
  expect(TOMBSTONES.read(definition)).toEqual([...hashes.slice(1), 'last'])
})
