import { Fd, type Gfid, InodeTable, systemClock } from '@ashlar/core'
import { ClientNotice } from '@ashlar/formats'
import { settled } from '@ashlar/testkit'
import { expect, test } from 'vitest'
import { ClientRecords } from '../clients/client-records.ts'
import { FdTable, FilesShare } from './fd-table.ts'
import { Retention } from './retention.ts'

test('a deleted file is retained even if the share for retained files is full', async () => {
  const shares = { open: new FilesShare(100), retained: new FilesShare(1) }
  const self = { env: { clock: systemClock }, options: { 'transport.tcp-user-timeout': 42 } }
  const isDeleted = gfid => gfid.startsWith('deleted')
  const retention = new Retention(self as never, new ClientRecords(systemClock), shares, isDeleted)
  const inodes = new InodeTable({ name: 'brick', lruLimit: 100 })
  const fds = ['linked 1', 'linked 2', 'deleted 1', 'deleted 2'].map(
    name => new Fd({ inode: inodes.obtain(name as Gfid), flags: 0, pid: 1 }),
  )
  const table = new FdTable(shares.open)
  for (const fd of fds) table.add(fd)
  const session = {
    token: 'a',
    notice: ClientNotice.RETURNING,
    connection: {},
    fds: table,
    isDrained: true,
  }
  retention.take({ session, brick: { child: { flush: async () => ({ ok: true }) } } } as never)
  await settled()
  const state = () => [fds.map(fd => fd.references), shares.open.left, shares.retained.left]
  expect(state()).toEqual([[1, 0, 1, 1], 98, 0])
  retention.release('a')
  await settled()
  expect(state()).toEqual([[0, 0, 0, 0], 100, 1])
})
