/**
 * storage/posix as a brick runs it: with its journal, its snapshots, its move and its refill. They are no
 * translators of their own, because a running brick cannot change its topology, and its volfile must
 * remain loadable by GlusterFS.
 */

import { defineXlator, Errno, failure, type Xlator } from '@ashlar/core'
import { snapshotReadCall } from '@ashlar/formats'
import { BrickServices } from '../services.ts'
import { MoveControl } from './brick-move/control.ts'
import { moveCall } from './brick-move/protocol.ts'
import { openPosixBrick, posix, writableStorage } from './posix/index.ts'
import { RefillControl, type RefillHandlers } from './refill/control.ts'
import { SnapshotReader } from './snapshot-heal/reader.ts'
import { SnapshotControl } from './snapshot/control.ts'

export type PosixControl = MoveControl & Pick<SnapshotControl, 'snapshot'> & RefillHandlers

export const brickStorage = defineXlator({
  ...posix,
  services: BrickServices,
  create(self, services): Xlator {
    if (self.options['read-only']) return posix.create(self)
    const storage = services.open(openPosixBrick(self, services.throttle))
    const { brick, journal, gate } = storage
    const inner = writableStorage(self, brick)
    const snapshots = new SnapshotControl({ ...storage, hasUndoRecords: inner.hasUndoRecords })
    const refill = new RefillControl(brick)
    const control: PosixControl = Object.assign(new MoveControl(storage), {
      snapshot: snapshots.snapshot.bind(snapshots),
      ...refill.handlers(),
    })
    const reader = new SnapshotReader(brick)
    return {
      ...inner,
      control,
      ...gate.wrap({ ...inner, ...refill.tally.counting(inner) }),
      ipc: async (_, args) => {
        if (args.op === snapshotReadCall.op) return reader.ipc(args)
        return args.op === moveCall.op ? control.ipc(args) : failure(Errno.EOPNOTSUPP)
      },
      release(fd) {
        gate.release(fd)
        inner.release?.(fd)
      },
      async stop() {
        const drained = gate.close()
        control.stop()
        await Promise.all([snapshots.stop(), drained])
        refill.stop()
        journal.close()
        return inner.stop?.()
      },
    }
  },
})
