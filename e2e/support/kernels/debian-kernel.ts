/** Debian's own kernels, from this machine's apt mirror, each with an initramfs that boots a Guest. */

import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { basename, join } from 'node:path'
import { succeed } from '@ashlar/testkit'

export const KERNEL_TOOLS = ['apt-get', 'dpkg-deb', 'busybox', 'cpio', 'xz']
const STEP = { timeoutMs: 1_800_000 }
const MODULES = 'virtio_pci virtio_blk 9pnet_virtio 9p overlay crc32c_generic ext4 fuse'.split(' ')

/** apt gets a state of its own, so the machine's lists and packages stay as they are. */
const DOWNLOAD = `
cd "$1"; mkdir -p lists/partial cache/archives/partial
mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | head -n 1)
[ -n "$mirror" ] || { echo 'apt knows no Debian mirror: run apt-get update' >&2; exit 1; }
echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror $2 main" > sources.list
own="-o Dir::Etc::sourcelist=$1/sources.list -o Dir::Etc::sourceparts=- -o Dir::State::lists=$1/lists
  -o Dir::State::status=/dev/null -o Dir::Cache=$1/cache -o Acquire::Languages=none"
apt-get $own update --error-on=any
package=$(apt-cache $own depends linux-image-amd64 | awk '/Depends: linux-image/ {print $2}')
apt-get $own download "$package"
dpkg-deb --fsys-tarfile "$package"_*.deb | tar -x --wildcards --exclude='*/drivers/[!bv]*' --exclude='*/sound'
mv boot/vmlinuz-* vmlinuz`

/** Returns the paths of the kernel and of an initramfs that loads the modules and runs `init`. */
export async function debianKernel(suite: string, init: string) {
  // Kept between runs.
  const home = join(tmpdir(), `ashlar-kernel-${suite}`)
  const [kernel, initramfs, root] = ['vmlinuz', 'initramfs', 'root'].map(name => join(home, name))
  mkdirSync(home, { recursive: true })
  if (!existsSync(kernel)) await succeed('bash', ['-ec', DOWNLOAD, 'bash', home, suite], STEP)

  rmSync(root, { recursive: true, force: true })
  mkdirSync(root)
  const loads = (await copyModules(home, root)).map(name => `busybox insmod /${name}.ko`)
  const script = ['#!/busybox sh', 'set -e; export PATH=/', ...loads, init].join('\n')
  writeFileSync(join(root, 'init'), script, { mode: 0o755 })
  const pack = 'cd "$1"; cp "$(command -v busybox)" .; find . | cpio --quiet -o -H newc > "$2"'
  await succeed('bash', ['-ec', pack, 'bash', root, initramfs], STEP)
  return { kernel, initramfs }
}

/** Returns their names, each after those that it depends on. A module without a file is built in. */
async function copyModules(home: string, root: string): Promise<string[]> {
  const files = readdirSync(home, { recursive: true, encoding: 'utf8' })
  const ordered: string[] = []
  const add = async (name: string): Promise<void> => {
    const file = files.find(each => basename(each).replace(/\.xz$/, '') === `${name}.ko`)
    if (file === undefined || ordered.includes(name)) return
    const copy = join(root, `${name}.ko`)
    await succeed('bash', ['-ec', 'xz -dcf "$1" > "$2"', 'bash', join(home, file), copy])
    const needed = /\0depends=([\w,-]*)/.exec(readFileSync(copy, 'latin1'))?.[1] ?? ''
    for (const each of needed.split(',')) await add(each)
    ordered.push(name)
  }
  for (const name of MODULES) await add(name)
  return ordered
}
