/** Compliance cases for the fops that look up, create, remove, rename and list entries. */

import assert from 'node:assert/strict'
import { direntType, exclusiveXdata, OpenFlag, S_IFDIR, S_IFREG } from '@ashlar/core'
import { good } from '../test-volume.ts'
import { type Case, fails, NAMES } from './subject.ts'

const FIFO = 0o010000
const EXCLUSIVE = { flags: OpenFlag.RDWR | OpenFlag.CREAT | OpenFlag.EXCL }
const NAME_BYTES_MAX = 255

export const ENTRY_CASES: readonly Case[] = [
  {
    fops: ['lookup', 'stat'],
    title: 'find an entry, and fail once it is removed',
    async run(s) {
      fails(await s.volume.lookup(s.at('f')), 'ENOENT')
      const { gfid } = await s.volume.write(s.at('f'), 'text')
      assert.equal(good(await s.volume.lookup(s.at('f'))).stat.gfid, gfid)
      const loc = await s.loc('f')
      const { stat } = await s.ok('stat', { loc })
      assert.deepEqual([stat.gfid, stat.size, stat.nlink], [gfid, 4, 1])
      good(await s.volume.unlink(s.at('f')))
      fails(await s.volume.lookup(s.at('f')), 'ENOENT')
      good(await s.volume.mkdir(s.at('d')))
      const directory = await s.loc('d')
      good(await s.volume.rmdir(s.at('d')))
      fails(await s.send('stat', { loc: directory }), 'ENOENT', 'ESTALE')
    },
  },
  {
    fops: ['create', 'mkdir', 'mknod', 'symlink'],
    title: 'set the type and mode, and fail for an existing name',
    async run(s) {
      const { volume } = s
      await volume.write(s.at('file'), 'kept', 0o640)
      good(await volume.mkdir(s.at('directory'), 0o750))
      good(await volume.mknod(s.at('fifo'), FIFO | 0o600))
      good(await volume.mknod(s.at('node'), S_IFREG | 0o604))
      good(await volume.symlink(s.at('link'), 'file'))
      const modes = {
        file: S_IFREG | 0o640,
        directory: S_IFDIR | 0o750,
        fifo: FIFO | 0o600,
        node: S_IFREG | 0o604,
        link: 0o120777,
      }
      for (const [name, mode] of Object.entries(modes)) {
        const { reply, fd } = await volume.create(s.at(name), EXCLUSIVE)
        fd.unref()
        fails(reply, 'EEXIST')
        fails(await volume.mkdir(s.at(name)), 'EEXIST')
        fails(await volume.mknod(s.at(name)), 'EEXIST')
        fails(await volume.symlink(s.at(name), 'other'), 'EEXIST')
        assert.equal((await volume.stat(s.at(name))).mode, mode, name)
      }
      assert.equal(await volume.read(s.at('file')), 'kept')
      await s.lists(Object.keys(modes))
    },
  },
  {
    fops: ['create', 'mkdir', 'lookup'],
    title: 'accept a name of 255 bytes, and no longer one',
    async run(s) {
      const longest = 'n'.repeat(NAME_BYTES_MAX)
      await s.file(longest)
      fails(await s.volume.lookup(s.at(`${longest}n`)), 'ENAMETOOLONG')
      fails(await s.volume.mkdir(s.at(`${longest}n`)), 'ENAMETOOLONG')
      fails(await s.volume.mknod(s.at(`${longest}n`)), 'ENAMETOOLONG')
      await s.lists([longest])
    },
  },
  {
    fops: ['mkdir', 'mknod'],
    title: 'fail in a removed directory',
    async run(s) {
      good(await s.volume.mkdir(s.at('d')))
      const loc = await s.volume.free(s.at('d/new'))
      good(await s.volume.rmdir(s.at('d')))
      for (const [fop, mode] of [
        ['mkdir', 0o755],
        ['mknod', S_IFREG | 0o644],
      ] as const) {
        const args = { loc, mode, rdev: 0, umask: 0, xdata: s.volume.fresh() }
        fails(await s.send(fop, args), 'ENOENT', 'ESTALE')
      }
      await s.lists([])
    },
  },
  {
    fops: ['readlink'],
    title: 'returns the target, and fails for a regular file',
    async run(s) {
      good(await s.volume.symlink(s.at('link'), '../a b/c'))
      const { target } = await s.ok('readlink', { loc: await s.loc('link'), size: 4096 })
      assert.equal(target, '../a b/c')
      assert.equal((await s.volume.stat(s.at('link'))).size, target.length)
      await s.file('f')
      fails(await s.send('readlink', { loc: await s.loc('f'), size: 4096 }), 'EINVAL')
    },
  },
  {
    fops: ['link', 'unlink'],
    title: 'count links, and keep the data until the last one',
    async run(s) {
      const { volume } = s
      const { gfid } = await volume.write(s.at('f'), 'shared')
      for (const name of NAMES) good(await volume.link(s.at('f'), s.at(name)))
      assert.equal((await volume.stat(s.at('f'))).nlink, NAMES.length + 1)
      good(await volume.unlink(s.at('f')))
      for (const [i, name] of NAMES.entries()) {
        const stat = await volume.stat(s.at(name))
        // A linkto file on another subvolume has its own link count, which must not show.
        assert.deepEqual([stat.gfid, stat.nlink], [gfid, NAMES.length - i])
        assert.equal(await volume.read(s.at(name)), 'shared')
        good(await volume.unlink(s.at(name)))
      }
      await s.lists([])
    },
  },
  {
    fops: ['link', 'unlink'],
    title: 'fail for a directory, an existing target and a missing entry',
    async run(s) {
      const { volume } = s
      await s.file('f')
      for (const name of NAMES) {
        await volume.write(s.at(name), name)
        fails(await volume.link(s.at('f'), s.at(name)), 'EEXIST')
        assert.equal(await volume.read(s.at(name)), name)
      }
      good(await volume.mkdir(s.at('d')))
      fails(await volume.link(s.at('d'), s.at('e')), 'EPERM', 'EISDIR')
      fails(await volume.unlink(s.at('d')), 'EISDIR', 'EPERM')
      const loc = await volume.present(s.at('f'))
      good(await volume.unlink(loc))
      fails(await volume.unlink(loc), 'ENOENT', 'ESTALE')
      await s.lists([...NAMES, 'd'])
    },
  },
  {
    fops: ['unlink'],
    title: 'leaves an open file readable and writable',
    async run(s) {
      const fd = await s.file('f', 'before')
      good(await s.volume.unlink(s.at('f')))
      await s.write(fd, ' and after', 6)
      await s.holds(fd, 'before and after')
      await s.lists([])
    },
  },
  {
    fops: ['rmdir'],
    title: 'removes only an empty directory',
    async run(s) {
      const { volume } = s
      good(await volume.mkdir(s.at('d')))
      for (const name of NAMES) {
        await volume.write(s.at(`d/${name}`), name)
        fails(await volume.rmdir(s.at('d')), 'ENOTEMPTY')
        fails(await volume.rmdir(s.at(`d/${name}`)), 'ENOTDIR')
        await s.lists([name], 'd')
        good(await volume.unlink(s.at(`d/${name}`)))
      }
      const loc = await volume.present(s.at('d'))
      good(await volume.rmdir(s.at('d')))
      fails(await s.send('rmdir', { loc, xflags: 0 }), 'ENOENT', 'ESTALE')
      await s.lists([])
    },
  },
  {
    fops: ['rename'],
    title: 'moves a file between directories and over other files',
    async run(s) {
      const { volume } = s
      good(await volume.mkdir(s.at('d')))
      const { gfid } = await volume.write(s.at('f'), 'moved')
      let from = 'f'
      for (const [i, name] of NAMES.entries()) {
        const to = `d/${name}`
        if (i > 0) await volume.write(s.at(to), 'replaced')
        good(await volume.rename(s.at(from), s.at(to)))
        fails(await volume.lookup(s.at(from)), 'ENOENT')
        assert.equal((await volume.stat(s.at(to))).gfid, gfid)
        assert.equal(await volume.read(s.at(to)), 'moved')
        await s.lists([name], 'd')
        from = to
      }
    },
  },
  {
    fops: ['rename'],
    title: 'moves a directory with its entries, also over an empty one',
    async run(s) {
      const { volume } = s
      for (const name of ['d', 'empty']) good(await volume.mkdir(s.at(name)))
      for (const name of NAMES) await volume.write(s.at(`d/${name}`), name)
      good(await volume.rename(s.at('d'), s.at('e')))
      good(await volume.rename(s.at('e'), s.at('empty')))
      await s.lists(['empty'])
      for (const name of NAMES) assert.equal(await volume.read(s.at(`empty/${name}`)), name)
    },
  },
  {
    fops: ['rename'],
    title: 'fails for an unsuitable target or a missing source, and changes nothing',
    async run(s) {
      const { volume } = s
      for (const name of ['d', 'full', 'full/sub']) good(await volume.mkdir(s.at(name)))
      for (const name of ['f', 'g', 'removed']) await volume.write(s.at(name), name)
      fails(await volume.rename(s.at('d'), s.at('full')), 'ENOTEMPTY', 'EEXIST')
      fails(await volume.rename(s.at('f'), s.at('d')), 'EISDIR')
      fails(await volume.rename(s.at('d'), s.at('f')), 'ENOTDIR')
      fails(await volume.rename(s.at('full'), s.at('full/sub/inside')), 'EINVAL')
      const [oldloc, newloc] = [await volume.present(s.at('f')), await volume.present(s.at('g'))]
      fails(await s.send('rename', { oldloc, newloc, xdata: exclusiveXdata() }), 'EEXIST')
      const removed = await volume.present(s.at('removed'))
      good(await volume.unlink(removed))
      fails(await volume.rename(removed, s.at('new')), 'ENOENT', 'ESTALE')
      await s.lists(['d', 'f', 'full', 'g'])
      await s.lists(['sub'], 'full')
      for (const name of ['f', 'g']) assert.equal(await volume.read(s.at(name)), name)
    },
  },
  {
    fops: ['opendir', 'readdir', 'readdirp', 'fsyncdir'],
    title: 'list every entry once, in small pieces, with its type and size',
    async run(s) {
      const expected = [`sub ${direntType(S_IFDIR)}`]
      good(await s.volume.mkdir(s.at('sub')))
      for (const name of NAMES) {
        await s.file(name, name)
        expected.push(`${name} ${direntType(S_IFREG)}`)
      }
      for (const fop of ['readdir', 'readdirp'] as const) {
        const fd = await s.opendir()
        const seen: string[] = []
        for (let offset = 0n; seen.length <= expected.length;) {
          const { entries, eof } = await s.ok(fop, { fd, offset, size: 512 })
          for (const { name, type } of entries)
            if (name !== '.' && name !== '..') seen.push(`${name} ${type}`)
          const last = entries.at(-1)
          if (eof || last === undefined) break
          offset = last.offset
        }
        assert.deepEqual(seen.toSorted(), expected.toSorted(), fop)
        await s.ok('fsyncdir', { fd, datasync: false })
      }
      // A translator may omit the attributes, but must not return wrong ones.
      for (const { name, stat } of await s.volume.list(s.at()))
        if (NAMES.includes(name) && !stat.isEmpty) assert.equal(stat.size, name.length)
    },
  },
  {
    fops: ['opendir', 'open'],
    title: 'fail for the wrong file type and for a removed file',
    async run(s) {
      good(await s.volume.mknod(s.at('f')))
      const [file, directory] = [await s.loc('f'), await s.loc()]
      const flags = OpenFlag.RDWR
      const fd = s.unopened(file, OpenFlag.DIRECTORY)
      fails(await s.send('opendir', { loc: file, fd }), 'ENOTDIR')
      const args = { loc: directory, fd: s.unopened(directory, flags), flags }
      fails(await s.send('open', args), 'EISDIR')
      good(await s.volume.unlink(s.at('f')))
      const late = { loc: file, fd: s.unopened(file, flags), flags }
      fails(await s.send('open', late), 'ENOENT', 'ESTALE')
    },
  },
]
