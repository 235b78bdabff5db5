import { Dict, OpenFlag, Xattrop } from '@ashlar/core'
import { SessionAction, withAction } from '@ashlar/formats'
import { fopProgram } from '@ashlar/wire'
import { expect, test } from 'vitest'
import { onlyReads } from './read-only-client.ts'

const P = fopProgram.procedures
const counters = (value: number) =>
  Dict.from({ 'trusted.ec.size': Buffer.from([0, 0, 0, 0, 0, 0, 0, value]) })
const undo = (action: SessionAction) => ({
  op: Xattrop.ADD_ARRAY64,
  dict: counters(0),
  xdata: withAction(undefined, { session: 1, action }),
})
const zeroOn = (key: string) => ({
  op: Xattrop.ADD_ARRAY64,
  dict: Dict.from({ [key]: Buffer.alloc(16) }),
})
const entryIndex = (verb: string) => ({
  op: Xattrop.ADD_ARRAY64,
  dict: counters(0),
  xdata: new Dict().setString(`glusterfs.xattrop-entry-${verb}`, 'name'),
})

test.each([
  ['an open to read', P.OPEN, { flags: OpenFlag.RDONLY }, true],
  ['an open to write', P.OPEN, { flags: OpenFlag.RDWR }, false],
  ['an open that truncates', P.OPEN, { flags: OpenFlag.RDONLY | OpenFlag.TRUNC }, false],
  ['a getxattr', P.GETXATTR, { name: 'user.a' }, true],
  ['clear-locks', P.GETXATTR, { name: 'glusterfs.clrlk.tposix.kall' }, false],
  ['adding zero', P.XATTROP, { op: Xattrop.ADD_ARRAY64, dict: counters(0) }, true],
  ['adding one', P.FXATTROP, { op: Xattrop.ADD_ARRAY64, dict: counters(1) }, false],
  ['setting zero', P.XATTROP, { op: Xattrop.GET_AND_SET, dict: counters(0) }, false],
  ['reading the dirty mark of a fragment', P.XATTROP, zeroOn('trusted.ec.dirty'), true],
  ['adding zero to a changelog', P.XATTROP, zeroOn('trusted.afr.dirty'), false],
  ['adding zero to a name that the index watches', P.XATTROP, zeroOn('trusted.ec.dirty2'), false],
  ['adding to the granular entry index', P.XATTROP, entryIndex('create'), false],
  ['deleting from the granular entry index', P.FXATTROP, entryIndex('delete'), false],
  ['querying the undo log', P.FXATTROP, undo(SessionAction.QUERY), true],
  ['discarding the undo log', P.FXATTROP, undo(SessionAction.DISCARD), false],
  ['a write through an anonymous fd', P.WRITE, {}, false],
  ['a setxattr', P.SETXATTR, {}, false],
])('a read-only client: %s', (_title, row, args, allowed) => {
  expect(onlyReads(row, args)).toBe(allowed)
})
