import { expect, it } from 'vitest'
import { VIAS } from '../../mount/habits.ts'
import { simulate } from '../../simulate.ts'

it.each(VIAS)('replays a seed of the %s, byte for byte', async via => {
  const one = await simulate(3, { via })
  expect((await simulate(5, { via })).digest).not.toBe(one.digest)
  expect((await simulate(3, { via })).lines).toEqual(one.lines)
})
