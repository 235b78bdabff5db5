// The .deb beside Debian's libgfapi, in a throw-away overlay of this machine's root.
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { buildPackages, DROP_INHERITED_MOUNTS, succeed } from '@ashlar/testkit'
import { expect, onTestFinished, test } from 'vitest'
import { obstacle } from './servers.ts'

const TEST_MS_MAX = 600_000

const STEPS = `
set -eux
export PATH=/usr/sbin:/usr/bin
rm -rf /var/lib/glusterd /var/lib/man-db/auto-update
echo 127.0.0.1 localhost > /etc/hosts; echo 127.0.1.1 server1 >> /etc/hosts
dpkg --remove glusterfs-server glusterfs-client glusterfs-cli
dpkg --install /ashlar.deb
echo "installed: $(glusterfsd --version)"
test ! -e /etc/logrotate.d/glusterfs-common

glusterd
gluster volume create gv0 server1:/run/brick force
gluster volume start gv0
qemu-img create gluster://server1/gv0/tcp 1M
qemu-img create 'gluster+unix:///gv0/unix?socket=/var/run/glusterd.socket' 1M
echo images: $(ls /run/brick)

dpkg --install /ashlar.deb
echo "upgraded: $(glusterfsd --version)"
dpkg --purge ashlar
echo "removed: $(glusterfsd --version)"
test -z "$(dpkg-divert --list ashlar)"
test -e /etc/logrotate.d/glusterfs-common
`

test.skipIf(obstacle !== undefined)(
  'the .deb keeps libgfapi working',
  { timeout: TEST_MS_MAX },
  async () => {
    const scratch = mkdtempSync(join(tmpdir(), 'ashlar-package-'))
    onTestFinished(() => rmSync(scratch, { recursive: true }))
    const options = { timeoutMs: TEST_MS_MAX }
    const checkout = fileURLToPath(new URL('..', import.meta.url))
    const [deb] = await buildPackages(checkout, ['--output', scratch, 'deb'])
    writeFileSync(join(scratch, 'steps.sh'), STEPS)
    const enter = `${DROP_INHERITED_MOUNTS}
mkdir ${scratch}/layers; mount -t tmpfs tmpfs ${scratch}/layers; cd ${scratch}/layers
mkdir upper work root
mount -t overlay overlay -o lowerdir=/,upperdir=upper,workdir=work root
mount --rbind /dev root/dev; mount -t proc proc root/proc; mount -t tmpfs tmpfs root/run
cp ${deb} root/ashlar.deb; cp ../steps.sh root/
hostname server1; ip link set lo up; ip addr add 10.99.0.1/24 dev lo
env -i "$(command -v chroot)" root /bin/bash /steps.sh
exit`
    const flags = ['--mount', '--net', '--uts', '--pid', '--fork', '--kill-child']
    const output = await succeed('unshare', [...flags, 'bash', '--norc', '-ec', enter], options)
    expect(output).toContain('installed: glusterfs (Ashlar)')
    expect(output).toContain('images: tcp unix')
    expect(output).toContain('upgraded: glusterfs (Ashlar)')
    expect(output).toContain('removed: glusterfs 10.')
  },
)
