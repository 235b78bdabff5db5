import { ROOT_GFID } from '@ashlar/core'
import { expect, test } from 'vitest'
import { Hooks } from './hooks.ts'

test('only a translator that the volfile omits answers no by default', () => {
  const hooks = new Hooks(['storage/posix', 'protocol/server'])
  expect(hooks.of('features/bitrot-stub').isSigned(ROOT_GFID)).toBe(false)
  expect(() => hooks.of('protocol/server')).toThrow('has not provided its hooks')
  hooks.provide('protocol/server', { isFollowed: () => true, hasOldClients: () => true })
  expect(hooks.of('protocol/server').hasOldClients()).toBe(true)
})
