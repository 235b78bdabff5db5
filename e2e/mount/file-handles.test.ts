/** The handles of name_to_handle_at(2), which an NFS server gives to its clients. */

import { execFile } from 'node:child_process'
import { stat, writeFile } from 'node:fs/promises'
import { promisify } from 'node:util'
import { lacksPrograms } from '@ashlar/testkit'
import { describe, expect, it } from 'vitest'
import { mountedVolume, obstacle } from '../support/mounted.ts'

const HANDLES = `
import ctypes, errno, os, struct, sys
verb, mount, *items = sys.argv[1:]
libc, root = ctypes.CDLL(None, use_errno=True), os.open(mount, os.O_RDONLY)
for item in items:
    if verb == 'get':
        handle = ctypes.create_string_buffer(struct.pack('I', 32), 40)
        assert libc.name_to_handle_at(root, item.encode(), handle, ctypes.byref(ctypes.c_int()), 0) == 0
        print(handle.raw.hex())
    else:
        fd = libc.open_by_handle_at(root, bytes.fromhex(item), os.O_RDONLY)
        print(os.read(fd, 9).decode() if fd >= 0 else errno.errorcode[ctypes.get_errno()])
`

async function handles(verb: 'get' | 'read', mount: string, items: string[]): Promise<string[]> {
  const { stdout } = await promisify(execFile)('python3', ['-c', HANDLES, verb, mount, ...items])
  return stdout.trim().split('\n')
}

describe.skipIf(obstacle !== undefined || lacksPrograms('python3'))('a file handle', () => {
  const volume = mountedVolume(1)

  it('opens its own file or fails with ESTALE on the next mount', async () => {
    const names = ['a', 'b', 'c']
    for (const name of names) await writeFile(volume.at(name), name)
    const saved = await handles('get', volume.at('.'), names)
    expect(await handles('read', volume.at('.'), saved)).toEqual(names)
    const { path } = await volume.cluster.mount('gv0')
    for (const name of names.toReversed()) await stat(`${path}/${name}`)
    expect(await handles('read', path, saved)).toEqual(['ESTALE', 'b', 'ESTALE'])
  })
})
