import { expect, test, vi } from 'vitest'
import { RefusedError } from '../api-client.ts'
import { canAnswer } from './can-answer.ts'
import { snapshotSchedule } from './settings.ts'

vi.mock('./can-answer.ts')

test.each([
  ['the operator declines', {}, 'n', ['old'], false],
  ['the operator agrees', {}, 'y', ['old'], true],
  ['nothing is deleted', {}, 'n', [], true],
  ['there is no input', {}, undefined, ['old'], true],
  ['it runs in script mode', { script: true }, 'n', ['old'], true],
])('a change of a schedule when %s', async (_title, options, answer, deletes, changes) => {
  vi.mocked(canAnswer).mockResolvedValue(answer !== undefined)
  let [output, changed] = ['', false]
  const print = (text: string) => (output += text)
  const call = async (id, { body }) => {
    changed ||= id === 'setSnapshotSchedule'
    return { volume: 'gv0', keep: body.keep, last: null, next: '', failure: null, deletes }
  }
  const terminal = { print, out: print, readLine: () => answer }
  const words = ['gv0', 'weekly', '4']
  expect(
    await snapshotSchedule({
      words,
      options: { format: 'text', ...options },
      terminal,
      api: { call },
    } as never),
  ).toBe(0)
  expect([changed, output.includes('old')]).toEqual([changes, deletes.length > 0])
})

test.each([404, 503])('a preview that fails with %i leaves the schedule as it is', async status => {
  vi.mocked(canAnswer).mockResolvedValue(true)
  let changed = false
  const call = async (id, { body }) => {
    if (id === 'planSnapshotSchedule')
      throw new RefusedError({ message: 'no', exitStatus: 1 } as never, status)
    changed = true
    return { volume: 'gv0', keep: body.keep, last: null, next: '', failure: null }
  }
  const input = {
    words: ['gv0', 'weekly', '4'],
    options: { format: 'text' },
    terminal: { out() {}, err() {} },
    api: { call },
  }
  expect([await snapshotSchedule(input as never), changed]).toEqual([1, false])
})
