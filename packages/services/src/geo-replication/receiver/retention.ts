/** The receiver's steps on a WORM secondary. The bricks enforce the retention; none of these does. */

import {
  type Clock,
  Crawler,
  extentsOf,
  type Fd,
  type Gfid,
  OpenFlag,
  seekerOf,
  type Subdirectory,
  UNSEALED_KEY,
  type Visit,
} from '@ashlar/core'
import { RETENTION_KEY } from '@ashlar/formats'
import { DIGESTED_BYTES_MAX, type Piece, PieceKind } from '../protocol.ts'
import { type Found, GEO_CTX, type GfidVolume, succeeded } from '../volume.ts'

/** The data is synced first: after a power failure, a sealed file could not be completed. */
export function seal(volume: GfidVolume, clock: Clock, file: Found): Promise<void> {
  const { top } = volume
  return volume.withFd(file, OpenFlag.RDWR, async fd => {
    succeeded(await top.fsync(GEO_CTX, { fd, datasync: false }), 'sync the file')
    // With one time, all replicas compute the same end of retention.
    const ctx = { ...GEO_CTX, time: { flags: 0, ...clock.wall() } }
    succeeded(await top.removexattr(ctx, { loc: file.loc, name: UNSEALED_KEY }), 'seal the file')
    succeeded(await top.fsync(GEO_CTX, { fd, datasync: false }), 'sync the file')
  })
}

/** True if the piece would change no byte. Repeated rounds and comparisons send such pieces. */
export async function hasPiece(
  volume: GfidVolume,
  file: Found,
  fd: Fd,
  piece: Piece,
): Promise<boolean> {
  const { offset: start, length, data } = piece
  if (piece.kind === PieceKind.DATA) return data.equals(await volume.read(file, start, length))
  const { stat } = file
  const files = [seekerOf(volume.top, GEO_CTX, fd)] as const
  const end = Math.min(start + length, stat.size)
  for await (const extent of extentsOf({ files, stat, start, end, maxBytes: DIGESTED_BYTES_MAX })) {
    if (extent.kind !== 'data') continue
    const stored = await volume.read(file, extent.offset, extent.length)
    if (!stored.equals(Buffer.alloc(stored.length))) return false
  }
  return true
}

/** True if file-level WORM retains a file below the directory, or if an entry cannot be examined. */
export async function holdsRetainedFile(
  volume: GfidVolume,
  clock: Clock,
  top: Gfid,
): Promise<boolean> {
  let holds = false
  const visit = async (gfid: Gfid): Promise<Visit<Gfid> | undefined> => {
    using directory = await volume.find(gfid)
    if (directory === undefined) return undefined
    const subdirectories: Subdirectory<Gfid>[] = []
    for await (const page of volume.list(directory, () => (holds = true), [RETENTION_KEY])) {
      for (const { name, stat, dict } of page) {
        if (stat.isDirectory) subdirectories.push([name, stat.gfid])
        else holds ||= dict?.has(RETENTION_KEY) === true && stat.atime > clock.wall().sec
      }
    }
    return { subdirectories: [...new Map(subdirectories)] }
  }
  await new Crawler({ visit, stopped: () => holds }).run(top)
  return holds
}
