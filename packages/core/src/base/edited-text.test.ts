import { expect, test } from 'vitest'
import { decodeEditedText, isMisdecoded } from './edited-text.ts'

const TEXT = 'pä$s 上😀\nsecond\n'

test.each(['', '\uFEFF'])('every encoding and line end gives the same text: %#', mark => {
  for (const end of ['\n', '\r\n', '\r']) {
    const saved = mark + TEXT.replaceAll('\n', end)
    const wide = () => Buffer.from(saved, 'utf16le')
    for (const bytes of [Buffer.from(saved), wide(), wide().swap16()])
      expect(decodeEditedText(bytes)).toBe(TEXT)
  }
})

test('Latin-1 and UTF-32 are noticed', () => {
  expect(isMisdecoded(TEXT)).toBe(false)
  for (const bytes of [Buffer.from('päss', 'latin1'), Buffer.from('fffe000070000000', 'hex')])
    expect(isMisdecoded(decodeEditedText(bytes))).toBe(true)
})

test('a CR within a line stays in it', () => {
  expect(decodeEditedText(Buffer.from('user.note=a\rb\r\n'))).toBe('user.note=a\rb\n')
})
