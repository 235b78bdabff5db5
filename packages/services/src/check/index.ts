/** The graph of a check: the sets of a client's volfile, below a translator that only holds them. */

import {
  defineXlator,
  type Graph,
  isSnapdClient,
  type Volfile,
  type VolfileNode,
  type Xlator,
  type XlatorSelf,
} from '@ashlar/core'
import { healerOf } from '@ashlar/xlators'
import { Checker } from './checker.ts'
import type { CheckCheckpoint, CheckJob } from './job.ts'
import { loneBrick } from './lone-brick.ts'

const SET_TYPES: ReadonlySet<string> = new Set([
  'protocol/client',
  'cluster/replicate',
  'cluster/disperse',
])

interface Top extends Xlator {
  readonly self: XlatorSelf
}

export const checkTop = defineXlator({
  type: 'cluster/check',
  options: {},
  defaultsToFirstChild: true,
  create: (self): Top => ({ self }),
})

export function checkVolfile({ nodes }: Volfile): Volfile {
  const kept = nodes.filter(node => SET_TYPES.has(node.type) && !isSnapdClient(node))
  const members = new Set(kept.flatMap(({ subvolumes }) => subvolumes))
  const subvolumes = kept.map(({ name }) => name).filter(name => !members.has(name))
  const top: VolfileNode = { name: 'check', type: checkTop.type, options: new Map(), subvolumes }
  return { nodes: [...kept, top] }
}

/** `graph` was built from `checkVolfile`. */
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
