/** Attributes of names in open directories: by the kernel's calls for that, and where it has none. */

import { randomBytes } from 'node:crypto'
import { closeSync, mkdtempSync, openSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { decodeName, encodeName, Errno } from '@ashlar/core'
import { afterEach, beforeAll, beforeEach, describe, expect, it, vi } from 'vitest'
import { O, XATTR_CREATE, XATTR_REPLACE } from './constants.ts'
import * as ffi from './ffi.ts'
import type * as Xattr from './xattr.ts'

const VALUE = Buffer.from('value')

const withoutAtCalls = (prototype: string): unknown =>
  prototype.includes(' syscall(') ? () => -1 : ffi.native(prototype)

describe.each([
  ['on this kernel', ffi.native],
  ['on one before 6.13', withoutAtCalls],
])('attributes by directory and name %s', (_kernel, native) => {
  let xattr: typeof Xattr
  let root: string
  let fd: number

  /** Without the labels that some systems give to everything. */
  function listed(entry: string): string[] | number {
    const names = xattr.listxattrat(fd, entry)
    return typeof names === 'number' ? names : names.filter(name => name.startsWith('user.')).sort()
  }

  beforeAll(async () => {
    vi.resetModules()
    vi.doMock('./ffi.ts', () => ({ ...ffi, native }))
    xattr = await import('./xattr.ts')
    vi.doUnmock('./ffi.ts')
  })
  beforeEach(() => {
    root = mkdtempSync(`${tmpdir()}/xattr-`)
    writeFileSync(`${root}/f`, '')
    fd = openSync(root, O.PATH)
  })
  afterEach(() => {
    closeSync(fd)
    rmSync(root, { recursive: true })
  })

  it('are returned at any length, in their own buffers', () => {
    const values = [0, 1, 64, 65, 512, 513, 3000].map(length => randomBytes(length))
    const read = values.map(value => {
      expect(xattr.setxattrat(fd, 'f', 'user.a', value)).toBe(0)
      expect(xattr.lgetxattr(`${root}/f`, 'user.a')).toEqual(value)
      // Else the scratch memory would have the value without being read into.
      listed('f')
      return xattr.getxattrat(fd, 'f', 'user.a')
    })
    expect(read).toEqual(values)
    const tooLong = Buffer.alloc(xattr.XATTR_SIZE_MAX + 1)
    expect(xattr.setxattrat(fd, 'f', 'user.a', tooLong)).toBe(-Errno.E2BIG)
  })

  it('are listed when their names are long', () => {
    const names = ['a', 'b', 'c'].map(letter => `user.${letter.repeat(250)}`)
    for (const name of names) xattr.setxattrat(fd, 'f', name, VALUE)
    expect(listed('f')).toEqual(names)
  })

  it('are created or replaced according to the flags, which apply to one call', () => {
    expect(xattr.setxattrat(fd, 'f', 'user.a', VALUE, XATTR_REPLACE)).toBe(-Errno.ENODATA)
    expect(xattr.setxattrat(fd, 'f', 'user.a', VALUE, XATTR_CREATE)).toBe(0)
    expect(xattr.setxattrat(fd, 'f', 'user.a', VALUE, XATTR_CREATE)).toBe(-Errno.EEXIST)
    expect(xattr.getxattrat(fd, 'f', 'user.a')).toEqual(VALUE)
    expect(xattr.setxattrat(fd, 'f', 'user.a', VALUE, XATTR_REPLACE)).toBe(0)
  })

  it('of a symbolic link are not those of what it points to', () => {
    symlinkSync('f', `${root}/link`)
    xattr.setxattrat(fd, 'f', 'user.a', VALUE)
    expect(xattr.getxattrat(fd, 'link', 'user.a')).toBe(-Errno.ENODATA)
    expect(xattr.setxattrat(fd, 'link', 'user.b', VALUE)).toBe(-Errno.EPERM)
    expect(xattr.removexattrat(fd, 'link', 'user.a')).toBe(-Errno.EPERM)
    expect([listed('link'), listed('f')]).toEqual([[], ['user.a']])
  })

  it('have names that are not UTF-8, as their files have', () => {
    const entry = decodeName(Buffer.from([0x66, 0xff, 0xc3]))
    const name = `user.${entry}`
    expect(xattr.getxattrat(fd, entry, name)).toBe(-Errno.ENOENT)
    writeFileSync(encodeName(`${root}/${entry}`), '')
    expect(xattr.setxattrat(fd, entry, name, VALUE)).toBe(0)
    expect([listed(entry), xattr.getxattrat(fd, entry, name)]).toEqual([[name], VALUE])
    expect(xattr.removexattrat(fd, entry, name)).toBe(0)
    expect(xattr.removexattrat(fd, entry, name)).toBe(-Errno.ENODATA)
  })
})
