import { mailSettings } from '@ashlar/contract'
import { systemClock, systemRandom } from '@ashlar/core'
import { expect, test } from 'vitest'
import { emptyDefinition } from '../../model/definition/definition.ts'
import { addDestination } from './commands.ts'
import { DESTINATIONS } from './destination.ts'
import { checkedMail } from './new-settings.ts'

const MAIL = { kind: 'mail', to: ['ops@example.com'], host: 'mail' }
const checked = (more: object) => checkedMail(mailSettings.parse({ ...MAIL, ...more }))

test('a login that is an address is the default sender', () => {
  expect(checked({ user: 'a@example.com', password: 'p' }).from).toBe('a@example.com')
  expect(checked({ user: 'apikey', password: 'p' }).from).toBeUndefined()
})

test('a destination that 0.4.0 has stored without a sender is not added again', async () => {
  const settings = mailSettings.parse({ ...MAIL, user: 'a@example.com', password: 'p' })
  const definition = DESTINATIONS.write(emptyDefinition(1), [{ id: 'old', created: '', settings }])
  const pool = {
    env: { clock: systemClock, random: systemRandom() },
    state: { definition },
    store: { update: async plan => plan(definition) },
  }
  const context = { pool, change: command => command(), apply() {} }
  const add = (more: object) =>
    addDestination(context as never, { view: each => each } as never, { ...settings, ...more })
  await expect(add({})).rejects.toThrow('Destination old has these settings')
  await expect(add({ from: 'a@example.com' })).resolves.toHaveProperty('id')
})

test('a misplaced dot passes the stored schema, but not the command', () => {
  expect(() => checked({ to: ['a@example..com'] })).toThrow('misplaced dot')
})
