/** Servers of a TestPool that are Debian roots with the .deb, under their own systemd. */

import { copyFileSync, mkdirSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import {
  buildPackages,
  Container,
  createDebianRoot,
  machineObstacle,
  NEW_VOLUME_ALLOW,
  programObstacle,
  succeed,
  type TestServer,
} from '@ashlar/testkit'

const CHECKOUT = fileURLToPath(new URL('../..', import.meta.url))
export const SLOW = { timeoutMs: 600_000 }

export const systemdObstacle = () =>
  machineObstacle() ?? programObstacle('debootstrap', 'systemd-nspawn', 'dpkg-deb')

/** Returns the package's path. That of this checkout is newer than an earlier one of the same version. */
export async function buildDeb(output: string, checkout = CHECKOUT) {
  const release = checkout === CHECKOUT ? '2' : '1'
  const [deb] = await buildPackages(checkout, ['--output', output, '--release', release, 'deb'])
  return deb as string
}

/** Returns a root beside the package, in which that is installed. */
export async function createImage(deb: string) {
  const image = join(dirname(deb), 'image')
  await createDebianRoot(image)
  copyFileSync(deb, join(image, 'ashlar.deb'))
  const install =
    'dpkg -i /ashlar.deb; systemctl enable glusterd; systemctl mask etcd; mkdir -p /data /var/log/journal'
  await succeed('unshare', ['-pfmn', '--mount-proc', 'chroot', image, 'bash', '-ec', install], SLOW)
  return image
}

/** A copy of the image in `home`, which takes the name and the network of `host`. */
export async function containerOf(host: TestServer, image: string, home = dirname(image)) {
  const root = join(home, host.name)
  await host.powerOn()
  await succeed('cp', ['-a', image, root], SLOW)
  copyFileSync(host.machine.path('/etc/hosts'), join(root, 'etc/hosts'))
  writeFileSync(join(root, 'etc/hostname'), `${host.name}\n`)
  // systemd passes on nothing of the test's environment.
  const dropIns = join(root, 'etc/systemd/system/glusterd.service.d')
  const variable = `${NEW_VOLUME_ALLOW}=${process.env[NEW_VOLUME_ALLOW] ?? ''}`
  mkdirSync(dropIns, { recursive: true })
  writeFileSync(join(dropIns, 'access.conf'), `[Service]\nEnvironment=${variable}\n`)
  // ifupdown takes the network down during a shutdown.
  await host.sh('ip addr flush dev eth0')
  writeFileSync(
    join(root, 'etc/network/interfaces'),
    `auto eth0\niface eth0 inet static\naddress ${host.address}/24\n`,
  )
  return new Container(host.name, root, `/proc/${host.machine.pid}/ns/net`)
}
