/**
 * storage/posix as a brick runs it: with its journal, its snapshots and its move. They are no
 * translators of their own, because a running brick cannot change its topology, and its volfile must
 * remain loadable by GlusterFS.
 */

import { defineXlator, Errno, failure, type Xlator } from '@ashlar/core'
import { BrickServices } from '../services.ts'
import { MoveControl } from './brick-move/control.ts'
import { moveCall } from './brick-move/protocol.ts'
import { openPosixBrick, posix, writableStorage } from './posix/index.ts'
import { SnapshotControl } from './snapshot/control.ts'

export type PosixControl = MoveControl & Pick<SnapshotControl, 'snapshot'>

export const brickStorage = defineXlator({
  ...posix,
  services: BrickServices,
  create(self, services): Xlator {
    if (self.options['read-only']) return posix.create(self)
    const storage = services.open(openPosixBrick(self, services.throttle))
    const { brick, journal, gate } = storage
    const inner = writableStorage(self, brick)
    const snapshots = new SnapshotControl({ ...storage, hasUndoRecords: inner.hasUndoRecords })
    const control: PosixControl = Object.assign(new MoveControl(storage), {
      snapshot: snapshots.snapshot.bind(snapshots),
    })
    return {
      ...inner,
      control,
      ...gate.wrap(inner),
      ipc: async (_, args) =>
        args.op === moveCall.op ? control.ipc(args) : failure(Errno.EOPNOTSUPP),
      release(fd) {
        gate.release(fd)
        inner.release?.(fd)
      },
      async stop() {
        const drained = gate.close()
        control.stop()
        await Promise.all([snapshots.stop(), drained])
        journal.close()
        return inner.stop?.()
      },
    }
  },
})
