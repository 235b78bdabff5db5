// The torture test also checks the entries and xattrs of its bricks against the table.
import { readdirSync, readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { entryFates, STATE_ENTRIES, xattrFates } from './state-table.ts'

const PACKAGES = new URL('../../../', import.meta.url)
const read = (path: string) => readFileSync(new URL(path, PACKAGES), 'utf8')
const source = ['core', 'formats', 'brick', 'xlators', 'services', 'host', 'glusterd']
  .flatMap(name =>
    readdirSync(new URL(`${name}/src`, PACKAGES), { recursive: true, encoding: 'utf8' })
      .filter(file => /(?<!\.test|state-table)\.ts$/.test(file))
      .map(file => read(`${name}/src/${file}`)),
  )
  .join('\n')
  .replaceAll(/^\s*(\/\/|\/?\*).*$/gm, '')
const namesOf = (pattern: RegExp) => [
  ...new Set([...source.matchAll(pattern)].map(each => each[1]!)),
]

test('every entry of .glusterfs that the source names has a row', () => {
  const names = namesOf(/\.glusterfs(?:\/|', ['`])([\w.-]+)/g)
  expect(names.length).toBeGreaterThan(20)
  expect(names.filter(name => entryFates(name) === undefined)).toEqual([])
})

test('every internal xattr that the source names has a row', () => {
  const names = namesOf(/['`](trusted\.[\w.-]+)/g)
  expect(names.length).toBeGreaterThan(20)
  // Namespaces, and requests and probes that are not stored.
  expect(names.filter(name => xattrFates(name) === undefined).sort()).toEqual([
    'trusted.ashlar.',
    'trusted.distribute.migrate-data',
    'trusted.glusterfs.',
    'trusted.glusterfs.list-node-uuids',
    'trusted.glusterfs.lockinfo',
    'trusted.glusterfs.node-uuid',
    'trusted.glusterfs.pathinfo',
    'trusted.glusterfs.test',
    'trusted.io-stats-dump',
  ])
})

test('the manual describes every entry', () => {
  const manual = read('../docs/brick-format.md')
  const names = Object.keys(STATE_ENTRIES).filter(name => name !== '??')
  expect(
    names.filter(name => !manual.includes(`\`${name}`) && !manual.includes(`/${name}\``)),
  ).toEqual([])
})
