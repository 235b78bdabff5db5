/** The state that GlusterFS 11 leaves behind. */

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { parseVolfile, silentLog } from '@ashlar/core'
import { definitionsFor } from '@ashlar/host'
import { expect, onTestFinished, test } from 'vitest'
import { changedOptions } from '../model/changes/options.ts'
import { emptyDefinition, withVolume } from '../model/definition/definition.ts'
import { brickVolfile } from '../model/volgen/brick.ts'
import { mergeCensus } from '../pool/takeover-merge.ts'
import { readIdentity } from './layout-reader.ts'
import { volumeFromLines } from './volume-file.ts'

function volumeWith(options: Record<string, string>) {
  const info = {
    type: '0',
    count: '1',
    'volume-id': 'id',
    'brick-0': 'b',
    username: 'u',
    password: 'p',
    ...options,
  }
  const brick = Object.entries({ hostname: 'server1', path: '/b' })
  return volumeFromLines('v', Object.entries(info), () => brick)
}

test('a new server has op-version 100000, and one of GlusterFS 11 keeps 110000', () => {
  const directory = mkdtempSync(join(tmpdir(), 'ashlar-'))
  onTestFinished(() => rmSync(directory, { recursive: true }))
  expect(readIdentity(directory).opVersion).toBe(100_000)
  const info = `UUID=${crypto.randomUUID()}\noperating-version=110000\n`
  writeFileSync(join(directory, 'glusterd.info'), info)
  expect(readIdentity(directory).opVersion).toBe(110_000)
})

test('a takeover tolerates definitions that differ in nfs.disable alone', () => {
  const entry = (name: string, options: Record<string, string>) => {
    const definition = withVolume(emptyDefinition(110_000), volumeWith(options))
    return { uuid: name, name, fingerprint: name, definition }
  }
  const merged = mergeCensus([entry('a', {}), entry('b', { 'nfs.disable': 'on' })])
  expect(merged.opVersion).toBe(110_000)
  expect(() => mergeCensus([entry('a', {}), entry('b', { 'user.x': '1' })])).toThrow('different')
})

test('simple quota can be neither turned on nor served', () => {
  const key = 'feature.simple-quota-pass-through'
  expect(() => changedOptions(volumeWith({}), [{ key, value: 'false' }])).toThrow('not available')
  const load = (value: string) => {
    const text = brickVolfile(volumeWith({ [key]: value }), 0, { workDirectory: '/w', peer: '' })
    return definitionsFor(parseVolfile(text), silentLog)
  }
  expect(() => load('true')).not.toThrow()
  expect(() => load('false')).toThrow('simple-quota')
})
