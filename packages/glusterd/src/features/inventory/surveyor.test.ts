import { tmpdir } from 'node:os'
import { systemClock } from '@ashlar/core'
import { expect, test } from 'vitest'
import { emptyDefinition } from '../../model/definition/definition.ts'
import { Surveyor } from './surveyor.ts'

test('a report has a brick that was added while an earlier report was measuring', async () => {
  const state = {
    definition: emptyDefinition(1),
    frozen: true,
    localBricks: volume => volume.bricks,
  }
  const supervisor = { processes: () => [], outdated: () => [], rejectedVolfiles: () => [] }
  const pool = { state, settings: { rootPath: '/' }, env: { clock: systemClock, network: {} } }
  const surveyor = new Surveyor(
    { pool, supervisor, features: [] } as never,
    {} as never,
    () => ({}),
  )
  const earlier = surveyor.report()
  const volume = { status: 'created', bricks: [{ path: tmpdir() }] }
  state.definition = { ...state.definition, volumes: new Map([['v', volume as never]]) }
  const [{ directories }] = await Promise.all([surveyor.report(), earlier])
  expect(Object.keys(directories)).toEqual([tmpdir()])
})
