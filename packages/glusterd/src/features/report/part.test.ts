import { generateKeyPairSync } from 'node:crypto'
import { expect, test } from 'vitest'
import { emptyDefinition } from '../../model/definition/definition.ts'
import { buildPart } from './part.ts'
import { Redaction } from './redaction.ts'

const KEY = String(
  generateKeyPairSync('ec', { namedCurve: 'P-256' }).privateKey.export({
    type: 'pkcs8',
    format: 'pem',
  }),
)
const KEY_LINE = KEY.split('\n')[2]!

test.each([
  [KEY, KEY_LINE],
  [JSON.stringify({ pem: KEY }), KEY_LINE],
  [KEY.split('\n').slice(2).join('\n'), KEY_LINE],
  [`used ashlar_${'t'.repeat(43)}`, 'ttt'],
  ['authorization: Bearer abcdefgh.ijk', 'abcdefgh'],
  ['https://user:hunter2@host/', 'hunter2'],
  ['"to":["https://chat/hunter2"]', 'hunter2'],
  ['/v1/webhooks/https%3A%2F%2Fchat%3A9%2Fhunter2', 'hunter2'],
  ['hook -o user.backup-password=hunter2 done', 'hunter2'],
  ['{"secret": "hunter two"}', 'two'],
  ['[{password=hunter2}]', 'hunter2'],
  ['    option auth.login.x.password hunter2', 'hunter2'],
])('a credential is recognized by its form: %#', (text, secret) => {
  const redacted = new Redaction().apply(`before\n${text}\n[after]`)
  expect(redacted).not.toContain(secret)
  expect(redacted).toMatch(/^before\n[^]*\[after\]$/)
})

test("the definition's secrets are masked in it, and in any other text", () => {
  const section = [
    {
      url: 'https://chat/T0/B1',
      settings: { password: 'a "b" c' },
      options: [['user.token', 'xyzzy']],
    },
  ]
  const sections = new Map([['any', JSON.stringify(section)]])
  const redaction = new Redaction({ ...emptyDefinition(1), sections })
  const text = JSON.stringify([redaction.definition, 'https://chat/T0/B1', 'a "b" c', 'xyzzy'])
  expect(JSON.parse(redaction.apply(text)).slice(1)).toEqual(Array(3).fill('********'))
  expect(JSON.stringify(redaction.definition)).not.toMatch(/T0|xyzzy|"b/)
})

test('small files stay whole, large ones share the limit, and the notes say so', async () => {
  const lines = Array.from({ length: 1000 }, (_, n) => `line ${n}\n`).join('')
  const sources = [
    { name: 'dump', read: async () => lines },
    {
      name: 'log',
      keep: 'end',
      bytes: lines.length,
      read: async (max: number) => lines.slice(-max),
    },
    { name: 'small', read: async () => 'whole\n' },
    { name: 'broken', read: () => Promise.reject(new Error('EIO')) },
  ] as const
  const { files, notes } = await buildPart(sources, 1000, new Redaction())
  expect(files.map(({ text }) => text).join('').length).toSatisfy(
    size => size > 950 && size <= 1000,
  )
  expect(files.map(({ text }) => text)).toEqual([
    expect.stringMatching(/^line 0\n(line \d+\n)+$/),
    expect.stringMatching(/^(line \d+\n)+line 999\n$/),
    'whole\n',
  ])
  expect(notes).toEqual([
    'broken is missing: EIO',
    'dump has only its beginning.',
    'log has only its end.',
  ])
})
