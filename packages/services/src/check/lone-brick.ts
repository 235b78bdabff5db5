/** The `Redundancy` of a brick that has none. Its check finds only what one brick can show. */

import { Dict, type Subvolume, type XlatorSelf } from '@ashlar/core'
import { type ChildMask, NO_CHILDREN } from '@ashlar/formats'
import { ChildSet, type Redundancy } from '@ashlar/xlators'

const NO_SOURCE = 'the volume has no redundancy'

class LoneBrick extends ChildSet {
  hasQuorum(members: ChildMask): boolean {
    return members !== NO_CHILDREN
  }
}

export function loneBrick(self: XlatorSelf, child: Subvolume): Redundancy {
  const set = new LoneBrick({ ...self, name: child.name, child, children: [child] })
  // protocol/client fails the requests while the brick is down.
  set.gained(0)
  return {
    set,
    coded: false,
    dataBricks: set.all,
    majority: 1,
    sources: 1,
    request: () => new Dict(),
    standing: () => NO_CHILDREN,
    outliers: () => NO_CHILDREN,
    lacksIntactSource: () => false,
    blame: async () => undefined,
    heal: async () => NO_SOURCE,
    healName: async () => NO_SOURCE,
  }
}
