// Real disks that die, lose writes or have bad sectors, and copies of files that have rotted.
import { execFileSync, spawnSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import * as fs from 'node:fs'
import { open, opendir, readFile, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { basename } from 'node:path'
import * as sys from '@ashlar/sys'
import { Cluster, diskPoolSkipReason, until, WAIT_MS } from '@ashlar/testkit'
import { afterEach, beforeEach, describe, expect, test } from 'vitest'

const TIMEOUT = { timeout: 400_000 }
const [REPLICA, ARBITER, DISPERSE] = ['replica 3', 'replica 3 arbiter 1', 'disperse 3 redundancy 1']
const NAMES = Array.from({ length: 8 }, (_, n) => `f${n}`)
const CONTENT = Buffer.concat([
  randomBytes(140_000),
  Buffer.from('MARK-middle'),
  randomBytes(160_000),
  Buffer.from('MARK-last'),
])

let cluster: Cluster
let home: string
let mounted: string[]

const sh = (script: string) =>
  execFileSync('sh', ['-ec', script], { encoding: 'utf8', stdio: 'pipe' }).trim()
const run = (words: string) => cluster.command(...words.split(' ').filter(Boolean))
const json = async (words: string) =>
  JSON.parse((await cluster.gluster(...words.split(' '), '--json')).out)
const problems = async () => (await json('pool health')).pool.health.problems
const brick = (n: number) => `${home}/disk${n}/brick`
const bricks = (...numbers: number[]) => numbers.map(n => `${cluster.host}:${brick(n)}`).join(' ')
const evict = (path: string) => sh(`dd if=${path} iflag=nocache count=0 status=none`)
const holds = (path: string, data: Buffer) =>
  readFile(path).then(
    read => read.equals(data),
    () => false,
  )

function mount(source: string, name: string): string {
  const path = `${home}/${name}`
  sh(`mkdir -p ${path}; mount ${source} ${path}`)
  mounted.unshift(path)
  return path
}

function disk(name: string, mkfs: string, size = '400M'): string {
  sh(`truncate -s ${size} ${home}/${name}.img; mkfs.${mkfs} -q ${home}/${name}.img`)
  return mount(`-o loop ${home}/${name}.img`, name)
}

async function volume(shape: string, ...options: string[]) {
  await run(`volume create gv0 ${shape} ${shape === '' ? bricks(1) : bricks(1, 2, 3)} force`)
  for (const option of options) await run(`volume set gv0 ${option}`)
  await run('volume start gv0')
  return cluster.mount('gv0')
}

/** A volume whose files all have `CONTENT`. */
async function signedVolume(shape: string, names: readonly string[]): Promise<void> {
  const client = await volume(shape)
  for (const name of names) await writeFile(`${client.path}/${name}`, CONTENT)
  await client.unmount()
  await run('volume bitrot gv0 enable')
  await run('volume bitrot gv0 signing-time 1')
  const paths = [1, 2, 3].flatMap(n => names.map(name => `${brick(n)}/${name}`))
  const data = paths.filter(path => fs.statSync(path, { throwIfNoEntry: false })?.size)
  await until('the files are signed', WAIT_MS, () =>
    data.every(path => Buffer.isBuffer(sys.lgetxattr(path, 'trusted.bit-rot.signature'))),
  )
}

async function expectWhole(names: readonly string[]): Promise<void> {
  const { path } = await cluster.mount('gv0')
  for (const name of names) expect(await holds(`${path}/${name}`, CONTENT), name).toBe(true)
}

/** btrfs fails the reads of a block with a wrong checksum, like a bad sector. Returns the undo. */
function spoil(image: string, mark: string): () => void {
  const offsets = sh(`grep -abo ${mark} ${image} | cut -d: -f1`).split('\n').map(Number)
  const put = (letter: string) => {
    const fd = fs.openSync(image, 'r+')
    for (const offset of offsets) fs.writeSync(fd, letter, offset)
    fs.closeSync(fd)
  }
  put('X')
  return () => put(mark[0])
}

describe.skipIf(diskPoolSkipReason() !== undefined)('a disk', TIMEOUT, () => {
  beforeEach(async () => {
    cluster = await Cluster.start()
    home = fs.mkdtempSync(`${tmpdir()}/ashlar-disks-`)
    for (let n = 1; n <= 6; n++) fs.mkdirSync(`${home}/disk${n}`)
    mounted = []
  }, WAIT_MS)
  afterEach(async () => {
    await cluster[Symbol.asyncDispose]()
    for (const path of mounted)
      sh(`if grep -q ' ${path} ' /proc/mounts; then umount --lazy ${path}; fi`)
    fs.rmSync(home, { recursive: true })
  }, WAIT_MS)

  test.each([
    ['xfs', REPLICA, 'on', 'replace', 'Input/output error'],
    ['ext4 -e remount-ro', DISPERSE, 'off', 'remount', 'Read-only file system'],
  ])(
    'that dies is reported and released: %s, %s, multiplex %s, %s',
    async (mkfs, shape, multiplex, remedy, error) => {
      const path = disk('disk1', mkfs)
      const device = sh(`findmnt -no SOURCE -M ${path}`)
      await run(`volume set all cluster.brick-multiplex ${multiplex}`)
      const client = await volume(shape)
      sh(
        `cd ${client.path}; for name in ${NAMES.join(' ')}; do mkdir $name; touch $name/file; done`,
      )
      const listings = await Promise.all(NAMES.map(name => opendir(`${client.path}/${name}`)))
      const image = await open(`${client.path}/image`, 'w')
      sh(
        mkfs === 'xfs'
          ? `xfs_io -x -c shutdown ${path}`
          : `echo test >/sys/fs/ext4/${basename(device)}/trigger_fs_error`,
      )
      for (const listing of listings) {
        expect((await listing.read())?.name).toBe('file')
        await listing.close()
      }
      await image.write(CONTENT)
      await image.sync()
      await run('volume set gv0 storage.health-check-interval 1')
      const reason = `${device} at ${path}, has failed: ${error}`
      const reported = async () => (await problems()).find(each => each.reason.includes(reason))
      await until('health names the disk', WAIT_MS, async () => (await reported()) !== undefined)
      expect(await reported()).toMatchObject({
        code: 'BRICK_DOWN',
        remedy: expect.stringContaining('reset-brick'),
        alternatives: [
          { remedy: expect.stringContaining('replace-brick') },
          { remedy: 'gluster volume start gv0 force' },
        ],
      })
      expect(await run('volume status gv0 --xml')).toMatch(
        /disk1\/brick<\/path>[^]{0,100}<status>0/,
      )
      await until('the event', WAIT_MS, async () => (await run('event list')).includes(reason))
      if (remedy === 'replace') await run(`volume replace-brick gv0 ${bricks(1, 4)} commit force`)
      await until('the disk is released', WAIT_MS, () => spawnSync('umount', [path]).status === 0)
      await image.close()

      // The mount namespace of a parallel test can keep the failed file system, and its UUID, alive.
      sh(`cp --sparse=always ${path}.img ${path}.repaired`)
      mount(`-o loop${mkfs === 'xfs' ? ',nouuid' : ''} ${path}.repaired`, 'disk1')
      await run('volume start gv0 force')
      await until(
        'the brick is healed',
        WAIT_MS,
        async () =>
          (await cluster.gluster('volume', 'check', 'gv0')).status === 0 &&
          (await problems()).every(({ code }) => !/^(BRICK_DOWN|HEAL)/.test(code)),
      )
      await expectWhole(['image'])
    },
  )

  test.each([
    [REPLICA, 'close'],
    [ARBITER, 'snapshot'],
    [DISPERSE, 'snapshot'],
    [REPLICA, 'fsync'],
  ])('that loses a write is rewritten: %s, before a %s', async (shape, next) => {
    // The image has holes under the files' first blocks, and for a while no room to fill them.
    const thin = mount('-t tmpfs -o size=130M tmpfs', 'thin')
    sh(`truncate -s 128M ${thin}/image
      mkfs.ext4 -q -b 4096 -E lazy_itable_init=0,lazy_journal_init=0 ${thin}/image
      fallocate -l 128M ${thin}/image`)
    mount(`-o loop ${thin}/image`, 'disk1')
    const client = await volume(shape)
    await run('volume heal gv0 disable')
    const stored = NAMES.map(name => `${brick(1)}/${name}`)
    for (const name of NAMES)
      await writeFile(`${client.path}/${name}`, Buffer.alloc(4 << 20), { flush: true })
    for (const path of stored) {
      const block = Number(sh(`filefrag -e ${path} | awk '$1 == "0:" { print $4 + 0 }'`))
      sh(`fallocate -p -o ${block * 4096} -l 4096 ${thin}/image`)
      evict(path)
    }
    sh(`! cat /dev/zero >${thin}/filler`)
    const files = await Promise.all(NAMES.map(name => open(`${client.path}/${name}`, 'r+')))
    await Promise.all(files.map(file => file.write(CONTENT, 0, 8192, 0)))
    if (next === 'fsync') for (const file of files) await file.sync()
    // Further writes keep the locks, so that the snapshot is the first to sync.
    let writing = next === 'snapshot'
    if (writing)
      void cluster.gluster('snapshot', 'create', 's', 'gv0').finally(() => (writing = false))
    while (writing) await Promise.all(files.map(file => file.write(CONTENT, 0, 8192, 3 << 20)))
    for (const file of files) await file.close()
    await client.unmount()
    const isLost = (path: string) =>
      sh(`dd if=${path} iflag=direct bs=4096 count=1 | tr -d '\\0' | wc -c`) === '0'
    expect(stored.filter(isLost)).toEqual(stored)
    fs.rmSync(`${thin}/filler`)

    await run('volume heal gv0 enable')
    await until('the heal', WAIT_MS, async () => {
      await cluster.gluster('volume', 'heal', 'gv0')
      return !/entries: [^0]/.test(await run('volume heal gv0 info'))
    })
    expect(stored.filter(isLost)).toEqual([])
    expect((await json('volume check gv0')).check.findings).toEqual([])
  })

  test.each([
    ['xfs', 'last', 'scrub'],
    ['ext4', 'last', 'check'],
    ['xfs', 'middle', 'check'],
  ])('with a bad sector is rewritten: %s, the %s block, by a %s', async (type, place, finder) => {
    const under = disk('under', 'btrfs', '600M')
    const device = sh(
      `truncate -s 320M ${under}/image; losetup -f --show --direct-io=on -b 4096 ${under}/image`,
    )
    try {
      sh(`mkfs.${type} -q ${device}`)
      mount(device, 'disk1')
    } finally {
      sh(`losetup -d ${device}`)
    }
    if (finder === 'scrub') await signedVolume(REPLICA, ['file'])
    else {
      const client = await volume(REPLICA)
      await writeFile(`${client.path}/file`, CONTENT)
      await client.unmount()
    }
    const path = `${brick(1)}/file`
    sh(`sync -f ${path}; sync -f ${under}`)
    spoil(`${under}.img`, `MARK-${place}`)
    for (const each of [path, `${under}/image`]) evict(each)
    expect(() => sh(`cat ${path} >/dev/null`)).toThrow('Input/output error')
    if (finder === 'scrub') await run('volume bitrot gv0 scrub ondemand')
    else {
      const [{ outcome, note }] = (await json('volume check gv0 repair')).check.findings
      expect(outcome, note).toBe('repaired')
      const kept = fs.readFileSync(note.replace('kept as ', ''))
      expect([kept.length, kept.subarray(0, 4096)]).toEqual([
        CONTENT.length,
        CONTENT.subarray(0, 4096),
      ])
    }
    await until('the replica is rewritten', WAIT_MS, () => holds(path, CONTENT))
  })

  test('with a bad sector that recovers keeps its only copy of the file', async () => {
    const image = `${disk('disk1', 'btrfs')}.img`
    await signedVolume('', ['file'])
    sh(`sync -f ${brick(1)}`)
    const recover = spoil(image, 'MARK-middle')
    const isDamaged = async () => (await problems()).some(({ code }) => code === 'FILE_DAMAGED')
    await run('volume bitrot gv0 scrub ondemand')
    await until('health names the file', WAIT_MS, isDamaged)
    recover()
    await expectWhole(['file'])
    await run('volume bitrot gv0 scrub ondemand')
    await until('the file is freed', WAIT_MS, async () => !(await isDamaged()))
  })

  const rot = (path: string) => fs.writeFileSync(path, 'rotten', { flag: 'r+' })

  test.each([REPLICA, ARBITER, DISPERSE])(
    'that rots does not spoil a migration: %s',
    async shape => {
      await signedVolume(shape, NAMES)
      for (const [n, name] of NAMES.entries()) {
        const path = `${brick(1 + (n % 2))}/${name}`
        if (n < 6) rot(path)
        else fs.truncateSync(path, n === 6 ? 0 : 400_000)
      }
      await run(`volume add-brick gv0 ${bricks(4, 5, 6)} force`)
      await run(`--wait volume remove-brick gv0 ${bricks(1, 2, 3)} start`)
      await run(`volume remove-brick gv0 ${bricks(1, 2, 3)} commit`)
      await expectWhole(NAMES)
    },
  )

  test('that rots is repaired after a restore, and after a brick move', async () => {
    await signedVolume(REPLICA, ['restored', 'moved'])
    await run('volume set gv0 cluster.read-subvolume-index 0')
    await run('volume heal gv0 disable')
    rot(`${brick(1)}/restored`)
    await run('snapshot create s gv0 no-timestamp')
    await run('volume stop gv0')
    await run('snapshot restore s')
    await run('volume start gv0')
    await expectWhole(['restored'])
    // This makes the signatures the brick's own again.
    await run('volume bitrot gv0 scrub ondemand')
    await until('the scrub', WAIT_MS, async () =>
      (await json('volume bitrot gv0 scrub status')).bitrot.bricks.every(({ files }) => files > 0),
    )
    rot(`${brick(1)}/moved`)
    await cluster.gluster('snapshot', 'delete', 'all')
    await run(`volume replace-brick gv0 ${bricks(1, 4)} start force`)
    await run(`--wait volume replace-brick gv0 ${bricks(1, 4)} status`)
    await run(`volume replace-brick gv0 ${bricks(1, 4)} commit`)
    await expectWhole(['restored', 'moved'])
    await run('volume heal gv0 enable')
    for (const name of ['restored', 'moved'])
      await until('the repair', WAIT_MS, () => holds(`${brick(4)}/${name}`, CONTENT))
  })
})
