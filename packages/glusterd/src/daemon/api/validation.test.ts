import { OPERATIONS } from '@ashlar/contract'
import { expect, test } from 'vitest'
import { validatorCompiler } from './validation.ts'

const MAIL = { kind: 'mail', to: ['a@b'], host: 'mail' }

test.each([
  [
    { ...MAIL, to: ['a@b', 'a b\n'] },
    "Invalid to: 'a b\\x0a' must be an address such as ops@example.com.",
  ],
  [{ ...MAIL, to: [] }, 'Invalid to: it must have at least 1 item.'],
  [{ ...MAIL, port: 70_000 }, "Invalid port: '70000' must be at most 65535."],
  [{ ...MAIL, port: 1.5 }, "Invalid port: '1.5' must be a whole number."],
  [{ ...MAIL, security: 'ssl' }, "Invalid security: 'ssl' must be one of starttls, tls, none."],
  [{ ...MAIL, host: undefined }, 'The field host is missing.'],
  [
    { ...MAIL, password: 'p'.repeat(2000) },
    'Invalid password: it must have at most 1024 characters.',
  ],
  [
    { kind: 'pigeon' },
    "Invalid kind: 'pigeon' must be one of mail, slack, mattermost, discord, teams, ntfy.",
  ],
  [null, 'Invalid request: it must be a JSON object.'],
])('a refusal quotes the value and says what is expected: %#', (body, message) => {
  const validate = validatorCompiler({
    schema: OPERATIONS.addAlertDestination.body,
    method: '',
    url: '',
  })
  expect(validate(body)).toEqual({ error: new Error(message) })
})

test('a refusal of a relative path says how it must begin', () => {
  const validate = validatorCompiler({ schema: OPERATIONS.setQuotaLimit.body, method: '', url: '' })
  expect(validate({ path: 'w', hard: 1 })).toEqual({
    error: new Error("Invalid path: 'w' must begin with /."),
  })
})
