/** ServerDisk: an image file that a Machine mounts through a loop device, and that can lose power. */

import { existsSync, readFileSync } from 'node:fs'
import { release } from 'node:os'
import { createImage, type FileSystem } from '../loop-disk.ts'
import type { Machine } from './machine.ts'
import { succeed } from './processes.ts'
import { until, WAIT_MS } from './until.ts'

const DISK_BYTES = 2 * 1024 ** 3
/** XFS_IOC_GOINGDOWN, which ext4 also implements, and btrfs since Linux 6.19. */
const SHUTDOWN_IOCTL = 0x8004587d
/** XFS_FSOP_GOING_FLAGS_NOLOGFLUSH: write neither the log nor the data. */
const NO_LOG_FLUSH = 2

export function canLosePower(fileSystem: FileSystem): boolean {
  return fileSystem !== 'btrfs' || release().localeCompare('6.19', 'en', { numeric: true }) >= 0
}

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

  /** Stops the file systems together. Unsynced changes are lost, and calls fail with EIO. */
  static async fail(...disks: readonly ServerDisk[]): Promise<void> {
    if (!disks.every(({ fileSystem }) => canLosePower(fileSystem)))
      throw new Error(`a power failure on btrfs needs Linux 6.19, and this is ${release()}`)
    // A file system that has already been stopped cannot be opened.
    const script = `for my $path (@ARGV) {
      my ($root, $flags) = (undef, pack 'L', ${NO_LOG_FLUSH});
      sysopen($root, $path, 0) && ioctl($root, ${SHUTDOWN_IOCTL}, $flags) || $!{EIO} || die "$path: $!";
    }`
    await Promise.all(disks.map(disk => disk.thaw()))
    await succeed('perl', ['-e', script, ...disks.map(disk => disk.#mountedPath)])
  }

  /** The mount point as the test's process reaches it. */
  get path(): string {
    if (this.#machine === undefined) throw new Error(`${this.image} is not mounted`)
    return this.#machine.path(this.mountPoint)
  }

  /** Below the mount is a directory of the host, whose file system must never be stopped or frozen. */
  get #mountedPath(): string {
    const { path, mountPoint, image } = this
    const mounts = readFileSync(`/proc/${this.#machine?.pid}/mounts`, 'utf8').split('\n')
    const top = mounts.findLast(line => line.split(' ')[1] === mountPoint)
    if (top?.startsWith('/dev/loop') !== true) throw new Error(`${image} is not mounted`)
    return path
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
    await succeed('fsfreeze', ['--freeze', this.#mountedPath])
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
