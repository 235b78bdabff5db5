import { expect, test } from 'vitest'
import { pathParameters, requestUrl } from './paths.ts'

test('a name stays one segment or one parameter of a URL', () => {
  expect(requestUrl('/v1/tokens/:name', { name: 'a/b?c#d' })).toBe('/v1/tokens/a%2Fb%3Fc%23d')
  const query = { volume: 'a&b', limit: 0, cursor: undefined }
  expect(requestUrl('/v1/events', { query })).toBe('/v1/events?volume=a%26b&limit=0')
})

test('lists the parameters of a path', () => {
  expect(pathParameters('/v1/volumes/:name/options/:key')).toEqual(['name', 'key'])
  expect(pathParameters('/v1/volfiles/*')).toEqual(['*'])
})
