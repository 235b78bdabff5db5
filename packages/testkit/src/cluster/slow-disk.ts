/** SlowDisk: a file system at /data/slow whose reads or writes can be given a latency. They overlap, as on a RAID of hard disks. */

import { programObstacle, skipReason } from './requirements.ts'
import type { TestServer } from './test-pool.ts'
import { until, WAIT_MS } from './until.ts'

export function slowDiskSkipReason(): string | undefined {
  return skipReason('slow disks', programObstacle('nbdkit', 'nbdfuse', 'mkfs.ext4'))
}

export class SlowDisk {
  readonly #server: TestServer

  private constructor(server: TestServer) {
    this.#server = server
  }

  /** It is fast at first. Each inode has its own block, so that a cold file costs a read, as among millions. */
  static async create(server: TestServer): Promise<SlowDisk> {
    await server.sh(`mkdir /data/slow /data/nbd; truncate -s 2G /data/image
      mkfs.ext4 -q -I 4096 -N 20000 -E lazy_itable_init=0 /data/image; mount -o loop /data/image /data/slow`)
    return new SlowDisk(server)
  }

  /** Mounts it again, with empty caches. Its brick must be stopped. */
  delayReads(ms: number): Promise<void> {
    return this.#delay(`rdelay=${ms}ms`)
  }

  /** As `delayReads`. */
  delayWrites(ms: number): Promise<void> {
    return this.#delay(`wdelay=${ms}ms`)
  }

  async #delay(setting: string): Promise<void> {
    const server = this.#server
    await this.unmount()
    await server.sh(`exec > /dev/null 2>&1
      nbdkit -U /run/nbd.sock --threads 32 --filter=delay file /data/image ${setting}
      nbdfuse -C 16 /data/nbd/disk 'nbd+unix:///?socket=/run/nbd.sock' &`)
    await until('the slow device', WAIT_MS, () => server.sh('test -e /data/nbd/disk'))
    await server.sh(`loop=$(losetup -f --show --direct-io=on /data/nbd/disk); trap 'losetup -d $loop' EXIT
      mount -o noatime,inode_readahead_blks=0 $loop /data/slow`)
  }

  async unmount(): Promise<void> {
    await until('the disk is unmounted', WAIT_MS, () => this.#server.sh('umount /data/slow'))
  }
}
