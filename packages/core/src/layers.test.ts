import { expect, test } from 'vitest'
import { Errno } from './base/errno.ts'
import { failure, ROOT_CTX } from './fops/fops.ts'
import { type Layer, layered, wrapFops } from './layers.ts'

test('layers run from the last to the first, and leave the core unchanged', async () => {
  const calls: string[] = []
  class Core {
    #name = 'core'
    readonly control = {}
    async stat() {
      calls.push(this.#name)
      return failure(Errno.ENOENT)
    }
  }
  const tracing =
    (name: string): Layer =>
    inner =>
      wrapFops(inner, ['stat', 'fstat'], call => (ctx, args) => {
        calls.push(name)
        return call(ctx, args)
      })
  const core = new Core()
  const top = layered(core, tracing('inner'), tracing('outer'))
  await top.stat(ROOT_CTX, {})
  await core.stat()
  expect(calls).toEqual(['outer', 'inner', 'core', 'core'])
  expect(Object.keys(top).sort()).toEqual(['control', 'stat'])
})
