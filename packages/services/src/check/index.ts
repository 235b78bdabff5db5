/** The graph of a check: the volume's sets, below a translator that only holds them. */

import { defineXlator, type Graph, type Xlator, type XlatorSelf } from '@ashlar/core'
import { healerOf } from '@ashlar/xlators'
import { Checker } from './checker.ts'
import type { CheckCheckpoint, CheckJob } from './job.ts'
import { loneBrick } from './lone-brick.ts'

interface Top extends Xlator {
  readonly self: XlatorSelf
}

export const checkTop = defineXlator({
  type: 'cluster/check',
  options: {},
  defaultsToFirstChild: true,
  create: (self): Top => ({ self }),
})

/** `graph` is volgen's `checkGraph`. */
export function checkerOf(graph: Graph, job: CheckJob, checkpoint?: CheckCheckpoint): Checker {
  const { self } = graph.xlator('check') as Top
  const sets = self.children.map(
    child => healerOf(graph.xlator(child.name) as Xlator)?.redundancy ?? loneBrick(self, child),
  )
  const brickName = (child: string): string => {
    const options = graph.volfile.nodes.find(({ name }) => name === child)?.options
    return `${options?.get('remote-host')}:${options?.get('remote-subvolume')}`
  }
  return new Checker({ env: self.env, sets, job, brickName }, checkpoint)
}
