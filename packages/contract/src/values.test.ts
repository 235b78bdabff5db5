import { expect, test } from 'vitest'
import { readCount, readDate, readDuration, readingWarning, readSize } from './values.ts'

test.each([
  ['10 GB', 10 * 2 ** 30, readSize],
  ['10GiB', 10 * 2 ** 30, readSize],
  ['1.5k', 1536, readSize],
  ['512Bytes', 512, readSize],
  ['100 000', 100_000, readCount],
  ['7d', 604_800, readDuration],
  ['1.1 hours', 3960, readDuration],
  ['20300131', new Date(2030, 0, 31).getTime() / 1000, readDate],
  ['2030-01-31T18:00+01:00', Date.UTC(2030, 0, 31, 17) / 1000, readDate],
  ['1900000000', 1_900_000_000, readDate],
])('%s is %i', (text, value, read) => expect(read(text)).toBe(value))

test.each([
  ['1,5GB', 'a comma', readSize],
  ['0.1', 'not a size', readSize],
  ['10 Gbit', 'not a size', readSize],
  ['', 'not a size', readSize],
  ['100.000', 'this point', readCount],
  ['1 5', 'not a whole number', readCount],
  ['500ms', 'not a duration', readDuration],
  ['6 months', 'differ in length', readDuration],
  ['2030-02-30 18:00:00', 'does not exist', readDate],
  ['2030-02-30 18:00Z', 'does not exist', readDate],
  ['20301301', 'does not exist', readDate],
  ['01/02/2030', 'the day or the month', readDate],
  ['1900000000000', 'milliseconds', readDate],
])('%s is refused: %s', (text, cause, read) => expect(() => read(text)).toThrow(cause))

test('a point that may mark thousands is read as a decimal point, with a warning', () => {
  expect(readSize('1.500MB')).toBe(1.5 * 2 ** 20)
  expect(readingWarning('1.500MB')).toBe(
    "'1.500MB' is read as 1.5 MB. If the point marks thousands, write 1500MB.",
  )
  for (const text of ['1.5MB', '0.500GB', '1500.250MB', '1.500x'])
    expect(readingWarning(text)).toBeUndefined()
})
