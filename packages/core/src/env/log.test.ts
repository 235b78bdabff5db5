import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { systemClock } from './env.ts'
import { openLog } from './log.ts'

test('a line is in the file when the call returns, so the last one explains an exit', () => {
  const directory = mkdtempSync(join(tmpdir(), 'ashlar-log-'))
  const file = join(directory, 'deep/in/it.log')
  const log = openLog({ area: 'brick', level: 'info', file })
  log.debug('too quiet')
  log.critical('cannot be served', { reason: 'no disk' })
  log.child('posix').info('said by a part')
  const lines = readFileSync(file, 'utf8').trim().split('\n')
  expect(lines).toHaveLength(2)
  expect(lines[0]).toMatch(/^\[\d{4}-.* \+0000\] C \[brick\] cannot be served \{reason=no disk\}$/)
  expect(lines[1]).toMatch(/ I \[posix\] said by a part$/)
  rmSync(directory, { recursive: true })
})

test('endless logging does not fill the disk', () => {
  const directory = mkdtempSync(join(tmpdir(), 'ashlar-log-'))
  const file = join(directory, 'it.log')
  let now = 0
  const clock = { ...systemClock, monotonic: () => now }
  const log = openLog({ area: 'brick', level: 'info', file, clock })
  for (let i = 0; i < 5000; i++) log.child('part').warning('nobody knows this', { i })
  log.warning('something else')
  now += 60_000
  log.warning('nobody knows this')
  const lines = readFileSync(file, 'utf8').trim().split('\n')
  expect(lines).toHaveLength(102)
  expect(lines[99]).toContain('{i=99}, {further=left out for a minute}')
  expect(lines.at(-2)).toContain('something else')
  expect(lines.at(-1)).toMatch(/nobody knows this \{omitted=4900\}$/)
  rmSync(directory, { recursive: true })
})

test('a value with control characters stays on its line', () => {
  const directory = mkdtempSync(join(tmpdir(), 'ashlar-log-'))
  const file = join(directory, 'it.log')
  openLog({ area: 'brick', level: 'info', file }).info('healed', { path: '/a\nb\x7f' })
  expect(readFileSync(file, 'utf8')).toMatch(/^[^\n]* healed \{path=\/a\\nb\\x7f\}\n$/)
  rmSync(directory, { recursive: true })
})

test('a new level applies to all areas', () => {
  const lines: string[] = []
  const log = openLog({ area: 'brick', level: 'error', sink: { write: line => lines.push(line) } })
  const posix = log.child('posix')
  posix.warning('too quiet')
  log.child('io-stats').setLevel('debug')
  posix.trace('too quiet')
  posix.debug('heard')
  posix.setLevel('none')
  log.critical('too quiet')
  expect(lines).toEqual([expect.stringMatching(/ D \[posix\] heard\n$/)])
})

test('a field may have any name, and is left out if it is undefined', () => {
  const lines: string[] = []
  const log = openLog({ area: 'brick', level: 'info', sink: { write: line => lines.push(line) } })
  log.error('failed', { level: 1, time: 'late', path: undefined, offset: 2n ** 63n - 1n })
  expect(lines.map(line => line.replace(/^\[.*?\] /, ''))).toEqual([
    'E [brick] failed {level=1}, {time=late}, {offset=9223372036854775807}\n',
  ])
})
