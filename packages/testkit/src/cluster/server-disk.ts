/** ServerDisk: an image file that a Machine mounts through a loop device, and that can lose power. */

import { existsSync, readFileSync } from 'node:fs'
import { createImage, type FileSystem } from '../loop-disk.ts'
import type { Machine } from './machine.ts'
import { succeed } from './processes.ts'
import { until, WAIT_MS } from './until.ts'

const DISK_BYTES = 2 * 1024 ** 3
/** XFS_IOC_GOINGDOWN, which ext4 also implements, and btrfs since Linux 6.19. */
const SHUTDOWN_IOCTL = 0x8004587d
/** XFS_FSOP_GOING_FLAGS_NOLOGFLUSH: write neither the log nor the data. */
const NO_LOG_FLUSH = 2
/** From linux/loop.h, as are the size of `struct loop_info64` and the offset of its `lo_sizelimit`. */
const LOOP_SET_STATUS64 = 0x4c04
const LOOP_GET_STATUS64 = 0x4c05
const LOOP_INFO_BYTES = 232
const SIZE_LIMIT_OFFSET = 32
const SECTOR_BYTES = 512

export class ServerDisk {
  /** While the server is off, renaming images swaps disks, and deleting one installs a new disk. */
  readonly image: string
  readonly mountPoint: string
  readonly fileSystem: FileSystem
  #machine: Machine | undefined
  #isFrozen = false
  readonly #bytes: number

  constructor(
    image: string,
    mountPoint: string,
    fileSystem: FileSystem,
    bytes: number = DISK_BYTES,
  ) {
    this.#bytes = bytes
    this.image = image
    this.mountPoint = mountPoint
    this.fileSystem = fileSystem
  }

  /**
   * Stops the file systems together. Unsynced changes are lost, and calls fail with EIO. A file system without a
   * shutdown loses its device instead, which shrinks to one sector. Its calls fail once they need the disk.
   */
  static async fail(...disks: readonly ServerDisk[]): Promise<void> {
    // A file system that has already been stopped cannot be opened.
    const script = `while (my ($path, $device) = splice @ARGV, 0, 2) {
      my ($root, $flags, $info) = (undef, pack('L', ${NO_LOG_FLUSH}), pack('x${LOOP_INFO_BYTES}'));
      next if sysopen($root, $path, 0) && ioctl($root, ${SHUTDOWN_IOCTL}, $flags) || $!{EIO};
      $!{ENOTTY} or die "$path: $!";
      sysopen(my $loop, $device, 2) or die "$device: $!";
      ioctl($loop, ${LOOP_GET_STATUS64}, $info) or die "$device: $!";
      substr($info, ${SIZE_LIMIT_OFFSET}, 8) = pack 'Q', ${SECTOR_BYTES};
      ioctl($loop, ${LOOP_SET_STATUS64}, $info) or die "$device: $!";
    }`
    await Promise.all(disks.map(disk => disk.thaw()))
    await succeed('perl', ['-e', script, ...disks.flatMap(disk => [disk.path, disk.#device()])])
  }

  /** The mount point as the test's process reaches it. */
  get path(): string {
    if (this.#machine === undefined) throw new Error(`${this.image} is not mounted`)
    return this.#machine.path(this.mountPoint)
  }

  /** Throws unless the disk is mounted. Below it is a directory of the host, which must never be stopped or frozen. */
  #device(): string {
    const { mountPoint, image } = this
    const mounts = readFileSync(`/proc/${this.#machine?.pid}/mounts`, 'utf8').split('\n')
    const top = mounts.findLast(line => line.split(' ')[1] === mountPoint)
    if (top?.startsWith('/dev/loop') !== true) throw new Error(`${image} is not mounted`)
    return top.slice(0, top.indexOf(' '))
  }

  async mountIn(machine: Machine): Promise<void> {
    if (!existsSync(this.image)) createImage(this.image, this.fileSystem, this.#bytes)
    await machine.succeed('mount', ['-o', 'loop', this.image, this.mountPoint])
    this.#machine = machine
  }

  /** Waits for the kernel to unmount the disk of a machine that has exited. */
  async detached(): Promise<void> {
    this.#machine = undefined
    await until(
      `${this.image} is detached`,
      WAIT_MS,
      async () => (await succeed('losetup', ['--associated', this.image])) === '',
    )
  }

  /** Blocks every change until `thaw`. */
  async freeze(): Promise<void> {
    this.#device()
    await succeed('fsfreeze', ['--freeze', this.path])
    this.#isFrozen = true
  }

  async thaw(): Promise<void> {
    if (!this.#isFrozen) return
    this.#isFrozen = false
    await succeed('fsfreeze', ['--unfreeze', this.path])
  }

  /** Writes everything out. Unlike syncfs, a freeze also restarts XFS's 30 s timer for log commits. */
  async flush(): Promise<void> {
    await this.freeze()
    await this.thaw()
  }
}
