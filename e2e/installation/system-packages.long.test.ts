// The .deb in a fresh Debian root without Node, and the .rpm's file list. Needs root, debootstrap, rpmbuild and
// a Debian mirror. ASHLAR_DEBIAN_ROOT names an existing debootstrap root to copy instead.
import { spawnSync } from 'node:child_process'
import { copyFileSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { buildPackages, createDebianRoot, succeed } from '@ashlar/testkit'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { obstacle } from '../support/mounted.ts'

const CHECKOUT = fileURLToPath(new URL('../..', import.meta.url))
const STEP_MS_MAX = 900_000

const missing = ['debootstrap', 'rpmbuild', 'dpkg-deb'].filter(
  tool => spawnSync(tool, ['--version']).status !== 0,
)
if (missing.length > 0) process.stderr.write(`no system packages: ${missing.join(', ')} missing\n`)
const skipped = obstacle !== undefined || process.getuid?.() !== 0 || missing.length > 0

const LIFE_CYCLE = `
set -eux
export PATH=/usr/sbin:/usr/bin:/sbin:/bin
state() { find /data /var/lib/glusterd -type f -exec sha256sum {} + | sort; }
gone() { for i in $(seq 200); do pidof "$@" > /dev/null || return 0; sleep 0.1; done; return 1; }
start() { glusterd --pid-file /run/glusterd.pid --log-level INFO; }
stop() { kill "$(cat /run/glusterd.pid)"; gone glusterd; }

test -z "$(command -v node nodejs)"
dpkg -i /first.deb
test -z "$(command -v node nodejs)"
test -z "$(systemd-analyze verify /usr/lib/systemd/system/gluster{d,fsd}.service 2>&1)"
for page in ashlar gluster glusterd glusterfs glusterfsd glfsheal gf_attach mount.glusterfs; do
  man 8 $page | grep SEE > /dev/null
done
echo performance.cache-size=64MB > /var/lib/glusterd/groups/db-workload

start
gluster volume create gv0 replica 3 server1:/data/{1,2,3} force
gluster volume start gv0
gluster volume set gv0 group metadata-cache
mount -t glusterfs server1:/gv0 /mnt
echo first > /mnt/file
ashlar doctor /data

. /usr/share/bash-completion/completions/gluster
complete_line() { COMP_LINE=$1 COMP_POINT=\${#1}; _gluster gluster "\${1##* }"; echo "\${COMPREPLY[*]}"; }
test "$(complete_line 'gluster vol')" = volume
test "$(complete_line 'gluster --mode=script volume stop ')" = gv0

bricks=$(pidof glusterfsd)
logrotate --force /etc/logrotate.d/ashlar
for i in $(seq 100); do test -s /var/log/glusterfs/bricks/data-1.log && break; sleep 0.1; done
grep SIGHUP /var/log/glusterfs/bricks/data-1.log

dpkg -i /second.deb
stop
start
test "$(pidof glusterfsd)" = "$bricks"
echo second >> /mnt/file
grep -x performance.cache-size=64MB /var/lib/glusterd/groups/db-workload
umount /mnt
gluster --mode=script volume stop gv0
stop
gone glusterfsd glusterfs

before=$(state)
dpkg --purge ashlar
test "$(state)" = "$before"
test ! -e /usr/lib/ashlar

dpkg -i /second.deb
start
gluster volume start gv0
mount -t glusterfs server1:/gv0 /mnt
echo "read back:" $(cat /mnt/file)
umount /mnt
`

describe.skipIf(skipped)('system packages', { timeout: STEP_MS_MAX }, () => {
  let scratch: string
  let deb: string
  let rpm: string

  const build = (...words: string[]) => buildPackages(CHECKOUT, ['--output', scratch, ...words])

  beforeAll(async () => {
    scratch = mkdtempSync(join(tmpdir(), 'ashlar-system-'))
    ;[deb, rpm] = (await build()) as [string, string]
  }, STEP_MS_MAX)
  afterAll(() => rmSync(scratch, { recursive: true, force: true }), 300_000)

  test('the .rpm has the files of the .deb', async () => {
    const files = (listing: string): string[] =>
      listing
        .split('\n')
        .filter(line => /^[-l]/.test(line))
        .map(
          line => `${line.slice(0, 10)} ${line.slice(line.search(/ \.?\//)).replace(/^ \.?/, '')}`,
        )
        .toSorted()
    const inDeb = files(await succeed('dpkg-deb', ['--contents', deb]))
    expect(files(await succeed('rpm', ['--dbpath', scratch, '-qplv', rpm]))).toEqual(inDeb)
    expect(inDeb).toContain('-rwxr-xr-x /usr/lib/ashlar/node')
    expect(inDeb).toContain('-rw-r--r-- /usr/lib/systemd/system/glusterd.service')
  })

  test("the .rpm recommends etcd, and has GlusterFS's names with the architecture", async () => {
    const query = (flag: string) => succeed('rpm', ['--dbpath', scratch, '-qp', flag, rpm])
    expect(await query('--recommends')).toMatch(/^etcd$/m)
    const provided = await query('--provides')
    for (const name of ['server', 'cli', 'fuse']) {
      expect(provided).toContain(`glusterfs-${name} = `)
      expect(provided).toMatch(new RegExp(`^glusterfs-${name}\\(\\w+-64\\) = `, 'm'))
    }
  })

  test("apt installs etcd with the .deb, and leaves etcd's own service off unless it was there", async () => {
    const root = join(scratch, 'apt-root')
    await createDebianRoot(root)
    copyFileSync(deb, join(root, 'ashlar.deb'))
    const script = `exec 3>&1 >&2
      apt-get update
      apt-get install -y /ashlar.deb
      systemctl is-enabled etcd >&3
      apt-get purge -y ashlar etcd-server
      apt-get install -y /ashlar.deb
      etcd --version
      systemctl is-enabled etcd >&3 || true`
    const enter = ['-pfm', `--mount-proc=${root}/proc`, 'chroot', root, 'bash', '-ec', script]
    expect(await succeed('unshare', enter, { timeoutMs: STEP_MS_MAX })).toBe('enabled\ndisabled\n')
  })

  test("the .rpm keeps the settings that the erasure of GlusterFS's package takes away", async () => {
    const root = join(scratch, 'rpm-root')
    const scriptlet = async (tag: string) =>
      (await succeed('rpm', ['--dbpath', scratch, '-qp', '--qf', `%{${tag}}`, rpm]))
        .replace(/ \/(var|usr|etc|run)\//g, ` ${root}/$1/`)
        .replaceAll('"/var/', `"${root}/var/`)
    const [settings, group] = [
      `${root}/etc/glusterfs/glusterd.vol`,
      `${root}/var/lib/glusterd/groups/virt`,
    ]
    const run = (script: string) => succeed('sh', ['-ec', script, 'sh', '1'])
    await run(`mkdir -p ${root}/etc/glusterfs ${root}/var/lib/glusterd/groups ${root}/usr/lib/ashlar/groups
      echo stock > ${root}/usr/lib/ashlar/groups/virt; echo edited | tee ${settings} ${group}`)
    await run(await scriptlet('POSTIN'))
    await run(`mv ${settings} ${settings}.rpmsave; rm ${group}`)
    await run(await scriptlet('POSTTRANS'))
    expect([settings, group].map(file => readFileSync(file, 'utf8'))).toEqual([
      'edited\n',
      'edited\n',
    ])
  })

  test('the .deb installs, serves, upgrades, and is removed without touching data', async () => {
    const root = join(scratch, 'root')
    const options = { timeoutMs: STEP_MS_MAX }
    await createDebianRoot(root)
    copyFileSync(deb, join(root, 'first.deb'))
    copyFileSync((await build('--release', '2', 'deb'))[0] as string, join(root, 'second.deb'))
    writeFileSync(join(root, 'etc/hosts'), '127.0.0.1 localhost\n127.0.1.1 server1\n')
    writeFileSync(join(root, 'life-cycle.sh'), LIFE_CYCLE)

    const enter = `
mount --bind ${root} ${root}
mount -t proc proc ${root}/proc
mount -t tmpfs tmpfs ${root}/run
mknod ${root}/dev/fuse c 10 229
mkdir ${root}/data
hostname server1
ip link set lo up
env -i "$(command -v chroot)" ${root} /bin/bash /life-cycle.sh
exit`
    const flags = ['--mount', '--net', '--uts', '--pid', '--fork', '--kill-child']
    const output = await succeed('unshare', [...flags, 'bash', '-ec', enter], options)
    expect(output).toMatch(/Unpacking ashlar \(.*-2\) over \(.*-1\)/)
    expect(output).toContain('read back: first second')
  })
})
