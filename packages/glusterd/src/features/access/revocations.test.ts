import { mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Env } from '@ashlar/core'
import { expect, onTestFinished, test } from 'vitest'
import { TOMBSTONES, TOMBSTONES_MAX, withTombstones } from '../../model/definition/tombstones.ts'
import type { Plan } from '../../pool/pool-store.ts'
import { emptyDefinition } from '../../model/definition/definition.ts'
import { Revocations } from '../../pool/revocations.ts'
import type { LocalState } from '../../store/local-state.ts'
import { Credentials } from './credentials.ts'
import { hashOf, TOKENS, withoutTokens } from './tokens.ts'

const created = '2026-01-01T00:00:00.000Z'
const recovered = TOKENS.write(
  emptyDefinition(100_000),
  ['one', 'two'].map(name => ({ name, role: 'admin', created, hash: hashOf(name) })),
)

/** A server that had revoked token `one`, and has then followed a recovery that still has it. */
function divergedServer() {
  const directory = mkdtempSync(join(tmpdir(), 'ashlar-revocations-'))
  onTestFinished(() => rmSync(directory, { recursive: true }))
  const ids = [hashOf('one')]
  const definition = withTombstones(withoutTokens(recovered, ids), ids)
  const state = { copyFile: { directory }, definition, accessChanged() {} }
  const start = () => {
    const revocations = new Revocations(state as LocalState)
    revocations.revokers.push(withoutTokens)
    return revocations
  }
  start().carryInto(recovered)
  state.definition = recovered
  return { directory, state, start }
}

test('a dropped revocation survives restarts, lost quorum and another recovery', async () => {
  const { directory, state, start } = divergedServer()
  const refuse = () => Promise.reject(new Error('no quorum'))
  const withoutQuorum = { refresh: refuse, update: refuse }
  await expect(start().commit(withoutQuorum)).rejects.toThrow('no quorum')
  start().carryInto(recovered)

  const credentials = new Credentials({} as Env)
  credentials.follow(start().enforced)
  expect(['one', 'two'].map(token => credentials.ofToken(token)?.name)).toEqual([undefined, 'two'])

  const update = async (plan: Plan) => (state.definition = plan(recovered) ?? recovered)
  await start().commit({ refresh: async () => recovered, update })
  expect(TOKENS.read(state.definition).map(({ name }) => name)).toEqual(['two'])
  expect(TOMBSTONES.read(state.definition)).toEqual([hashOf('one')])
  expect(readdirSync(directory)).toEqual([])
})

test('the file that 0.2.0 has written holds', () => {
  const { directory, start } = divergedServer()
  writeFileSync(join(directory, 'revocations.json'), `["${hashOf('two')}"]\n`)
  expect(TOKENS.read(start().enforced).map(({ name }) => name)).toEqual(['one'])
})

test('a revocation takes effect although it cannot be saved, or has a tombstone already', () => {
  const { directory, state, start } = divergedServer()
  const revocations = start()
  state.definition = withTombstones(recovered, [hashOf('two')])
  rmSync(directory, { recursive: true })
  writeFileSync(directory, '')
  revocations.add([hashOf('two')])
  expect(TOKENS.read(revocations.enforced)).toEqual([])
  expect(revocations.saveFailure).toContain('revocations.json')
})

test('a damaged file of revocations is not ignored', () => {
  const { directory, start } = divergedServer()
  writeFileSync(join(directory, 'revocations.json'), '["')
  expect(start).toThrow('revocations.json')
})

test('the oldest tombstones are dropped at the limit', () => {
  const hashes = Array.from({ length: TOMBSTONES_MAX }, (_, n) => String(n))
  const definition = withTombstones(withTombstones(recovered, hashes), ['last'])
  expect(TOMBSTONES.read(definition)).toEqual([...hashes.slice(1), 'last'])
})
