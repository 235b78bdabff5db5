/** O_APPEND through the kernel: mmap, fcntl and the write-back cache. */

import { execFile } from 'node:child_process'
import { open, readFile } from 'node:fs/promises'
import { promisify } from 'node:util'
import { lacksPrograms } from '@ashlar/testkit'
import { describe, expect, it } from 'vitest'
import { mountedVolume, obstacle } from '../support/mounted.ts'

const IN_PLACE = `
import fcntl, mmap, os, sys
with open(sys.argv[1], 'a+b', buffering=0) as f:
    f.write(b'0123456789')
    with mmap.mmap(f.fileno(), 0) as m:
        m[0:2] = b'ab'
        m.flush()
    fcntl.fcntl(f, fcntl.F_SETFL, 0)
    os.pwrite(f.fileno(), b'cd', 4)
    fcntl.fcntl(f, fcntl.F_SETFL, os.O_APPEND)
    os.pwrite(f.fileno(), b'+', 0)
    os.fsync(f.fileno())
`

describe.skipIf(obstacle !== undefined)('a file opened with O_APPEND', () => {
  const volume = mountedVolume(1)

  it.skipIf(lacksPrograms('python3'))(
    'is changed in place through mmap and after fcntl',
    async () => {
      await promisify(execFile)('python3', ['-c', IN_PLACE, volume.at('in-place')])
      const other = await volume.cluster.mount('gv0')
      expect(await readFile(`${other.path}/in-place`, 'utf8')).toBe('ab23cd6789+')
    },
  )

  it.each(['as', 'as+'])(
    'keeps the appends of every mount, with the write-back cache too: %s',
    async flags => {
      const cached = await volume.cluster.mount('gv0', { words: ['--kernel-writeback-cache=yes'] })
      const files = [
        await open(`${cached.path}/${flags}`, flags),
        await open(volume.at(flags), flags),
      ]
      for (const text of ['a', 'b'])
        for (const [i, file] of files.entries()) await file.write(`${text}${i} `)
      for (const file of files) await file.close()
      const other = await volume.cluster.mount('gv0')
      expect(await readFile(`${other.path}/${flags}`, 'utf8')).toBe('a0 a1 b0 b1 ')
    },
  )
})
