import { BrickRules } from '@ashlar/core'
import { scripted } from '@ashlar/testkit'
import { expect, test } from 'vitest'
import { worm } from './index.ts'

test.each([
  [{}, []],
  [{ worm: 'on' }, [{ kind: 'brick-rule', rule: BrickRules.SETATTR }]],
  [{ 'worm-file-level': 'on' }, [{ kind: 'brick-rule', rule: BrickRules.SETATTR }]],
])('with %o, tells mounts whether a setattr needs the brick’s reply', async (options, rules) => {
  const { graph, events } = scripted(worm, options)
  await graph.start()
  expect(events).toEqual(rules)
})
