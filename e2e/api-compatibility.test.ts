/** Every route, parameter and field of the previous release's OpenAPI document remains. */

import { readFileSync } from 'node:fs'
import { gunzipSync } from 'node:zlib'
import { Cluster, succeed } from '@ashlar/testkit'
import { expect, test } from 'vitest'

type Json = { paths: unknown; components: { schemas: Record<string, unknown> } }

// As commit e88d98c0 served it. Never regenerate it.
const released: Json = JSON.parse(
  gunzipSync(readFileSync(new URL('fixtures/openapi-2.json.gz', import.meta.url))).toString(),
)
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
  return facts
}

test("the previous release's API remains, and its requests need nothing new", async () => {
  await using cluster = await Cluster.start('localhost')
  const socket = cluster.env['ASHLAR_API_SOCKET'] as string
  const text = await succeed('curl', [
    '-sf',
    '--unix-socket',
    socket,
    'http://localhost/v1/openapi.json',
  ])
  const [before, now] = [factsOf(released), factsOf(JSON.parse(text))]
  expect(before.size).toBeGreaterThan(5_000)
  expect([...before].filter(fact => !now.has(fact))).toEqual([])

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
