import { expect, test, vi } from 'vitest'
import { matchLine } from '../grammar.ts'
import { runLine } from '../run.ts'
import { GRAMMAR } from '../table.ts'
import { cliDocument, element } from '../xml.ts'
import { parseSize, sizeText } from '../sizes.ts'

test('sizes are powers of 1024', () => {
  const err = vi.fn()
  const parse = (word: string) => parseSize({ terminal: { err } } as never, word)
  expect(['7', '2kb', '1.5G', '1TiB'].map(parse)).toEqual([7, 2048, 3 * 2 ** 29, 2 ** 40])
  expect([0, 1023, 3 * 2 ** 29].map(sizeText)).toEqual(['0 B', '1023 B', '1.5 GiB'])
  for (const word of ['0', '-1G', 'GB', '1e3', '9PB']) expect(() => parse(word)).toThrow(word)
  expect(parse('1.500MB')).toBe(3 * 2 ** 19)
  expect(err.mock.calls).toEqual([[expect.stringContaining('is read as 1.5 MB')]])
})

test('provision does not take the abbreviations of profile', () => {
  const commandOf = (word: string) => {
    const match = matchLine(GRAMMAR, ['volume', word, 'gv0'])
    return match.kind === 'found' ? match.row.words : undefined
  }
  expect(['pro', 'provision'].map(commandOf)).toEqual(['volume profile', 'volume provision'])
})

test('a name stays text in XML', () => {
  expect(cliDocument([element('path', '/<a>&\u0001')])).toContain(
    '<path>/&lt;a&gt;&amp;\ufffd</path>',
  )
})

test.each(GRAMMAR.filter(row => row.run === undefined))(
  '$words names its replacement',
  async ({ words }) => {
    const terminal = { out: vi.fn(), err: vi.fn(), print: vi.fn(), readLine: () => undefined }
    expect(await runLine(words.split(' '), terminal, {})).toBe(1)
    const message = String(terminal.err.mock.lastCall)
    expect(message).toContain(`gluster ${words}: not supported. Use '`)
    for (const [, line = ''] of message.matchAll(/'gluster ([^']+)'/g))
      expect(matchLine(GRAMMAR, line.split(' '))).toHaveProperty('row.run')
  },
)
