/** Every route, parameter and field of the released HTTP APIs remains, and every name of the library. */

import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { get } from 'node:http'
import { json } from 'node:stream/consumers'
import { fileURLToPath } from 'node:url'
import { gunzipSync } from 'node:zlib'
import { Cluster, run } from '@ashlar/testkit'
import { beforeAll, describe, expect, test } from 'vitest'

type Json = { paths: unknown; components: { schemas: Record<string, unknown> } }

const CHECKOUT = fileURLToPath(new URL('../..', import.meta.url))
// As 0.5.0 served it. That release had all routes of the releases before it. Never regenerate it.
const DOCUMENTS = ['openapi-7.json.gz']
// A reply no longer has this value, as the changelog says. No request has had it.
const RETIRED = /^ \S+\/protect(\/plan)? post responses .* name enum\[\] = undo-log$/
const PROSE = new Set(['summary', 'description'])

/** The facts of a document, one line each, with references resolved. */
function factsOf(document: Json): Set<string> {
  const facts = new Set<string>()
  const visit = (value: unknown, path: string): void => {
    if (typeof value !== 'object' || value === null) facts.add(`${path} = ${String(value)}`)
    else if ('$ref' in value) {
      visit(document.components.schemas[String(value.$ref).replace(/.*\//, '')], path)
    } else if (Array.isArray(value)) {
      for (const item of value) visit(item, `${path}[${item?.name ?? ''}]`)
    } else {
      for (const [key, member] of Object.entries(value)) {
        if (!PROSE.has(key) || typeof member !== 'string') visit(member, `${path} ${key}`)
      }
    }
  }
  visit(document.paths, '')
  // Generated clients name their types after the schemas.
  for (const name of Object.keys(document.components.schemas)) facts.add(`schema ${name}`)
  return facts
}

describe('the HTTP API', () => {
  let now: Set<string>
  beforeAll(async () => {
    await using cluster = await Cluster.start('localhost')
    const socketPath = cluster.env['ASHLAR_API_SOCKET'] as string
    const [reply] = await once(get({ socketPath, path: '/v1/openapi.json' }), 'response')
    now = factsOf((await json(reply)) as Json)
  })

  test.each(DOCUMENTS)('has all of %s, and its requests need nothing new', name => {
    const released = gunzipSync(readFileSync(new URL(`../fixtures/${name}`, import.meta.url)))
    const before = factsOf(JSON.parse(released.toString()))
    expect(before.size).toBeGreaterThan(5_000)
    expect([...before].filter(fact => !now.has(fact) && !RETIRED.test(fact))).toEqual([])

    // A member can become required only within an object that the release did not have.
    const places = new Set([...before].map(fact => fact.replace(/ type = object$/, '')))
    const demands = [...now].filter(fact => {
      const [, member] = /^(.* requestBody .*) required\[\] = /.exec(fact) ?? []
      const [, operation] = /^(.*) parameters\[\w+\] required = true/.exec(fact) ?? []
      const existed =
        places.has(member ?? '') ||
        [...(operation ? before : [])].some(each => each.startsWith(`${operation} `))
      return existed && !before.has(fact)
    })
    expect(demands).toEqual([])
  })
})

describe('the built library', () => {
  test('exports the values of releases 0.2.0 to 0.5.0', async () => {
    const program = `import { AbortError, connect, ConnectError, constants, Dir, Directory, Dirent, File,
      FileHandle, FsError, Session, Stats, Volume } from 'ashlar'`
    const outcome = await run(process.execPath, ['--input-type=module', '-e', program], {
      cwd: CHECKOUT,
    })
    expect(outcome).toMatchObject({ status: 0, err: '' })
  })

  test('declares the types, methods and options of releases 0.2.0 to 0.5.0', async () => {
    const flags = '--ignoreConfig --noEmit --strict --skipLibCheck --module nodenext --lib esnext'
    const words = [
      ...flags.split(' '),
      ...['0.2.0', '0.3.0', '0.4.0', '0.5.0'].map(release => `e2e/fixtures/library-${release}.ts`),
    ]
    const outcome = await run(`${CHECKOUT}node_modules/.bin/tsc`, words, { cwd: CHECKOUT })
    expect(outcome).toMatchObject({ status: 0, out: '' })
  })
})
