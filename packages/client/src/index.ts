/**
 * @packageDocumentation
 * A volume as a library: no mount and no native GlusterFS library.
 *
 *     import { connect } from 'ashlar'
 *
 *     await using volume = await connect({ server: 'server1', volume: 'gv0' })
 *     await volume.writeFile('/hello.txt', 'hello')
 */

export { constants } from 'node:fs'
export type { Data, EncodingOption, WholeData } from './bytes.ts'
export * from './connect.ts'
export type { CopyOptions } from './copy.ts'
export { Dir } from './dir.ts'
export { AbortError, ConnectError, FsError } from './errors.ts'
export * from './file-handle.ts'
export * from './objects.ts'
export type { PathLike } from './path-walk.ts'
export { type BigIntStats, Dirent, type StatFs, Stats } from './stats.ts'
export type {
  ReadStream,
  ReadStreamOptions,
  WriteStream,
  WriteStreamOptions,
} from './streams.ts'
export type { TemporaryDirectory, TemporaryFile } from './temporary.ts'
export type { TimeLike } from './attributes.ts'
export { type FileOptions, type OpenOptions, Volume, type VolumeParts } from './volume.ts'
export { Session, type SessionOptions } from './session.ts'
export type { Watcher, WatchEvent, WatchOptions } from './watch.ts'
export type { SetXattrOptions, XattrOptions, Xattrs } from './xattrs.ts'
