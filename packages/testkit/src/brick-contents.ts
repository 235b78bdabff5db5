/** Changes a brick at random, and describes what its directory holds, for tests of the mirror. */

import { createHash } from 'node:crypto'
import * as fs from 'node:fs'
import { type Fd, OpenFlag, ROOT_CTX } from '@ashlar/core'
import * as sys from '@ashlar/sys'
import type { SeededRandom } from './seeded-random.ts'
import type { TestVolume } from './test-volume.ts'

/**
 * Entries, handles, attributes and data, without the volume id. Directory times are left out, since
 * they change with the order of renames.
 */
export function brickContents(root: string): Record<string, unknown> {
  const tree: Record<string, unknown> = {}
  const visit = (path: string): void => {
    const stat = fs.lstatSync(root + path)
    const xattrs = (sys.llistxattr(root + path) as string[])
      .filter(name => !name.endsWith('glusterfs.volume-id'))
      .sort()
      .map(name => [name, (sys.lgetxattr(root + path, name) as Buffer).toString('hex')])
    const common = { mode: stat.mode, uid: stat.uid, gid: stat.gid, xattrs }
    if (stat.isDirectory()) {
      if (!path.startsWith('/.glusterfs')) tree[path] = common
      for (const name of fs.readdirSync(root + path)) {
        if (path !== '/.glusterfs' || name.length === 2) visit(`${path}/${name}`)
      }
    } else if (stat.isSymbolicLink()) {
      tree[path] = { xattrs, target: fs.readlinkSync(root + path) }
    } else {
      const data = stat.isFile() ? fs.readFileSync(root + path) : ''
      const sum = createHash('md5').update(data).digest('hex')
      tree[path] = { ...common, sum, links: stat.nlink, mtime: stat.mtimeMs }
    }
  }
  visit('')
  return tree
}

/** One random fop on a small set of paths. Most of them fail, which must do no harm either. */
export async function randomChange(volume: TestVolume, rng: SeededRandom): Promise<void> {
  const path = (): string =>
    Array.from({ length: rng.between(1, 3) }, () => `/${rng.pick(['a', 'b', 'c', 'd'])}`).join('')
  const at = path()
  const { top } = volume
  const onFile = async (
    action: (fd: Fd, offset: number) => Promise<unknown>,
    flags: number = OpenFlag.RDWR,
  ): Promise<void> => {
    if (!(await volume.stat(at)).isRegular) return
    const fd = await volume.open(at, flags)
    await action(fd, rng.integer(1_500_000))
    fd.unref()
  }
  const actions: (() => Promise<unknown>)[] = [
    () => volume.mkdir(at),
    () => volume.mkdir(at),
    () => volume.write(at, 'x'.repeat(rng.integer(5000))),
    () => volume.symlink(at, path()),
    () => volume.mknod(at, 0o010644),
    () => volume.link(at, path()),
    () => volume.rename(at, path()),
    () => volume.rename(at, path()),
    () => volume.unlink(at),
    () => volume.rmdir(at),
    () => volume.setxattr(at, { [`user.${rng.integer(3)}`]: rng.bytes(9) }),
    () => onFile((fd, offset) => volume.writeFd(fd, rng.bytes(40_000).toString('hex'), offset)),
    () => onFile(fd => volume.writeFd(fd, 'appended'), OpenFlag.WRONLY | OpenFlag.APPEND),
    () => onFile((fd, offset) => top.ftruncate(ROOT_CTX, { fd, offset })),
    () => onFile((fd, offset) => top.discard(ROOT_CTX, { fd, offset, length: 300_000 })),
  ]
  await rng
    .pick(actions)()
    .catch(() => undefined)
}
