/**
 * Guest: a Debian kernel under QEMU's software emulation. It has this machine's programs through a
 * read-only share with an overlay, an ext4 disk at /data, and no network but its loopback.
 */

import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { createInterface } from 'node:readline'
import { BIN, programObstacle, run, succeed } from '@ashlar/testkit'
import { debianKernel, KERNEL_TOOLS } from './debian-kernel.ts'

/** The second serial port takes a script in base64 on each line, and returns its status and output. */
const INIT = `
busybox mkdir -p /host /changes /guest
busybox mount -t 9p -o ro,trans=virtio,version=9p2000.L,cache=loose,msize=512000 host /host
busybox mount -t tmpfs tmpfs /changes
busybox mkdir /changes/upper /changes/work
busybox mount -t overlay -o lowerdir=/host,upperdir=/changes/upper,workdir=/changes/work guest /guest
cd /guest
busybox mount -t proc proc proc
busybox mount -t sysfs sysfs sys
busybox mount -t devtmpfs devtmpfs dev
for path in dev/shm run var/lib/glusterd var/log; do busybox mkdir -p $path; busybox mount -t tmpfs tmpfs $path; done
busybox mkdir -p data
busybox mount -t ext4 dev/vda data
busybox ln -s /proc/self/fd dev/fd
busybox chmod 666 dev/fuse
busybox ip link set lo up
busybox hostname server1
printf '127.0.0.1 localhost\\n127.0.1.1 server1\\n' > etc/hosts
export PATH=${BIN}:${dirname(process.execPath)}:/usr/sbin:/usr/bin:/sbin:/bin
exec /busybox switch_root /guest /bin/bash -c '
  exec < /dev/ttyS1 > /dev/ttyS1; stty raw -echo; cd ${dirname(BIN)}; echo 0
  while read -r line; do
    rm -f /run/output
    bash -ec "$(base64 -d <<< "$line")" < /dev/null &> /run/output
    echo "$? $(base64 -w 0 /run/output)"
  done'`

/** Why no guest can run here; undefined if one can. */
export async function guestObstacle(): Promise<string | undefined> {
  if (process.arch !== 'x64') return 'the guest runs the programs of an x86-64 machine'
  const missing = programObstacle('qemu-system-x86_64', 'mkfs.ext4', ...KERNEL_TOOLS)
  if (missing !== undefined) return missing
  const { status } = await run('bash', ['-c', 'ldd "$(command -v busybox)"'])
  return status === 0 ? 'not installed: busybox-static' : undefined
}

export class Guest implements AsyncDisposable {
  readonly #directory: string
  readonly #qemu: ChildProcessWithoutNullStreams
  readonly #replies: AsyncIterator<string>

  private constructor(directory: string, qemu: ChildProcessWithoutNullStreams) {
    this.#directory = directory
    this.#qemu = qemu
    this.#replies = createInterface({ input: qemu.stdout })[Symbol.asyncIterator]()
    qemu.stderr.pipe(process.stderr)
  }

  /** Starts the emulator. The first `ready` waits for the boot. */
  static async start(suite: string): Promise<Guest> {
    const { kernel, initramfs } = await debianKernel(suite, INIT)
    const directory = mkdtempSync(join(tmpdir(), 'ashlar-guest-'))
    const disk = join(directory, 'data.img')
    await succeed('mkfs.ext4', ['-q', '-I', '512', disk, '1G'])
    const qemu = spawn('qemu-system-x86_64', [
      ...'-accel tcg -m 3G -nodefaults -nic none -display none -no-reboot'.split(' '),
      // The guest's clock counts instructions, so that a slow emulator makes no daemon time out.
      ...['-icount', 'shift=0'],
      ...['-kernel', kernel, '-initrd', initramfs],
      ...['-append', 'console=ttyS0 quiet panic=-1 mitigations=off'],
      ...['-serial', `file:${join(directory, 'console')}`, '-serial', 'stdio'],
      ...['-drive', `file=${disk},format=raw,if=virtio,cache=unsafe`],
      ...['-virtfs', 'local,path=/,mount_tag=host,security_model=none,readonly=on,multidevs=remap'],
    ])
    return new Guest(directory, qemu)
  }

  /** Resolves when the guest has booted. Call it once, before `sh`. */
  async ready(): Promise<void> {
    await this.#reply()
  }

  /** Runs a script of bash from the checkout, and returns both its outputs. Rejects when it fails. */
  sh(script: string): Promise<string> {
    this.#qemu.stdin.write(`${Buffer.from(script).toString('base64')}\n`)
    return this.#reply()
  }

  async #reply(): Promise<string> {
    const { done, value } = await this.#replies.next()
    if (done === true)
      throw new Error(
        `the guest has ended:\n${readFileSync(join(this.#directory, 'console'), 'utf8')}`,
      )
    const [status, encoded = ''] = value.trim().split(' ')
    const output = Buffer.from(encoded, 'base64').toString()
    if (status !== '0') throw new Error(`the script ended with status ${status}:\n${output}`)
    return output
  }

  async [Symbol.asyncDispose](): Promise<void> {
    if (this.#qemu.kill('SIGKILL')) await once(this.#qemu, 'exit')
    rmSync(this.#directory, { recursive: true })
  }
}
