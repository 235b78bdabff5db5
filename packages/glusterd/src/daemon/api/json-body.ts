/** Request bodies: JSON only, with limited nesting and size. An absent body is an empty object. */

import { API_LIMITS, ManagementError } from '@ashlar/contract'
import type { FastifyInstance } from 'fastify'

export function acceptJsonBodies(app: FastifyInstance): void {
  const parse = app.getDefaultJsonParser('error', 'error')
  app.removeAllContentTypeParsers()
  app.addContentTypeParser<string>(
    'application/json',
    { parseAs: 'string' },
    (request, text, done) => {
      if (text === '') return done(null, {})
      const { nesting, values } = shapeOf(text)
      if (nesting <= API_LIMITS.nesting && values <= API_LIMITS.values)
        return parse(request, text, done)
      const message =
        nesting > API_LIMITS.nesting
          ? `The body is nested deeper than ${API_LIMITS.nesting} levels`
          : `The body has more than ${API_LIMITS.values} values`
      return done(new ManagementError('REQUEST_INVALID', message))
    },
  )
  app.addHook('preValidation', async request => {
    if (request.method === 'POST') request.body ??= {}
  })
}

/** The greatest depth of arrays and objects, and the number of their members, without building them. */
export function shapeOf(json: string): { nesting: number; values: number } {
  let values = 1
  let depth = 0
  let deepest = 0
  let inString = false
  for (let at = 0; at < json.length; at++) {
    const character = json[at]
    if (character === '"') inString = !inString
    else if (inString) at += character === '\\' ? 1 : 0
    else if (character === '[' || character === '{') deepest = Math.max(deepest, ++depth)
    else if (character === ']' || character === '}') depth--
    else if (character === ',') values++
  }
  return { nesting: deepest, values }
}
