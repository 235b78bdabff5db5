/** The diagnostic commands on a pool of two, with a kernel mount. */

import { poolSkipReason, TestPool, type TestServer, until, WAIT_MS } from '@ashlar/testkit'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'

const BRICKS = ['server1:/data/b', 'server2:/data/b']
const PRIVATE = '/mnt/v/.meta/graphs/active/v-replicate-0/private'

describe.skipIf(poolSkipReason() !== undefined)('diagnostics in a pool of two', () => {
  let pool: TestPool
  let one: TestServer
  let two: TestServer
  const json = async (words: string) => JSON.parse(await one.gluster(`--json ${words}`))
  const refusal = async (words: string) => {
    const { status, err } = await one.attempt(words)
    expect(status).toBe(1)
    return err
  }
  beforeAll(async () => {
    pool = await TestPool.create()
    ;[one, two] = (await pool.form(2)) as [TestServer, TestServer]
    await one.gluster(`volume create v replica 2 ${BRICKS.join(' ')} force`)
    await one.gluster('volume start v')
    await one.sh('mkdir -p /mnt/v; mount.glusterfs server1:/v /mnt/v -o aux-gfid-mount')
  }, 120_000)
  afterAll(() => pool?.[Symbol.asyncDispose]())

  test('moves, locates and rotates logs', async () => {
    expect(await one.gluster('volume log locate v')).toMatch(
      /^log file location: \/var\/log\/glusterfs\/bricks\n/,
    )
    expect(await one.gluster('volume log filename v /data/logs')).toBe(
      'log filename : successful\n',
    )
    await one.gluster(`volume log filename v ${BRICKS[1]} '/data/a "b" #c'`)
    const files = async () =>
      (await json('volume log locate v')).bricks.map((brick: { file: string }) => brick.file)
    const chosen = ['/data/logs/data-b.log', '/data/a "b" #c']
    expect(await files()).toEqual(chosen)
    await two.sh('mkfifo /data/fifo')
    for (const path of ['/proc/none/x', '/data/b/inside', '/data/fifo', 'relative']) {
      expect(await refusal(`volume log filename v ${BRICKS[1]} ${path}`)).toContain(
        path.slice(0, 8),
      )
    }
    expect(await refusal('volume log v rotate server2:/x')).toContain('Incorrect brick server2:/x')
    expect(await files()).toEqual(chosen)
    await one.gluster('volume log rotate v')
    await one.gluster(`volume log v rotate ${BRICKS[0]}`)
    expect((await one.sh('ls /data/logs')).trim().split('\n')).toHaveLength(3)
    expect(await two.sh('cat /data/a*c')).toContain('the log is rotated')
  })

  test('profiles each brick', async () => {
    expect(await refusal('volume profile v info')).toBe('Profile on Volume v is not started\n')
    await two.gluster('volume profile v start')
    await one.sh('dd if=/dev/zero of=/mnt/v/f bs=4096 count=1 conv=fsync')
    const text = await one.gluster('volume profile v info')
    expect(text.match(/Data Written: 4096 bytes/g)).toHaveLength(4)
    expect(text).toMatch(/\n +\d+\.\d\d( +\d+\.00 ns){3} +1 +WRITE\n/)
    expect(await one.gluster('volume profile v info incremental')).toMatch(
      /Interval 1 Stats:[^]*Data Written: 0 bytes/,
    )
    expect(await one.gluster('--xml volume profile v info cumulative')).toContain(
      '<totalWrite>4096</totalWrite>',
    )
    await one.gluster('volume profile v info clear')
    expect((await json('volume profile v info peek')).bricks[1].cumulative.bytesWritten).toBe(0)
    expect(await one.gluster('volume top v write-perf bs 4096 count 4')).toMatch(
      /Throughput .* MBps[^]*\d \/f /,
    )
    await one.gluster('volume profile v stop')
  })

  test('lists the busiest files, without profiling', async () => {
    await one.gluster('volume top v clear')
    await one.sh(`cd /mnt/v; mkdir d; put() { dd if=/dev/zero of=$1 bs=1 count=1 conv=fsync,notrunc; }
      put d/hot; put d/hot; put d/hot; put cold; put deleted; rm deleted; ls d`)
    expect(await two.gluster(`volume top v write brick ${BRICKS[0]}`)).toBe(
      `Brick: ${BRICKS[0]}\nCount\t\tfilename\n${'='.repeat(23)}\n3\t\t/d/hot\n1\t\t/cold\n`,
    )
    expect(await one.gluster('volume top v open list-cnt 1')).toMatch(
      /Max open fds: [1-9][^]*\t\/d\/hot\nBrick/,
    )
    expect(await one.gluster('--xml volume top v opendir')).toContain('<filename>/d</filename>')
    expect(await refusal('volume top v read-perf bs 1048576 count 9999')).toContain(
      'must not exceed',
    )
  })

  test('dumps and clears a lock', async () => {
    await one.sh('flock -x /mnt/v/f sleep 600 >/dev/null 2>&1 &')
    await until('the dump shows the lock', WAIT_MS, async () => {
      const { bricks } = await json('volume statedump v')
      return /posixlk.*ACTIVE[^]*DUMP-END-TIME/.test(await two.sh(`cat ${bricks[1].file}`))
    })
    expect(await refusal('volume clear-locks v /f kind all posix 0-0')).toContain('not of the form')
    expect(await refusal('volume clear-locks v /none kind all posix')).toContain('No such file')
    expect(await one.gluster('volume clear-locks v /d/hot kind all posix')).toContain(
      'No locks cleared.',
    )
    expect(await two.gluster('volume clear-locks v /f kind granted posix')).toBe(
      `Volume clear-locks successful\n${BRICKS.map(brick => `${brick}: posix blocked locks=0 granted locks=1\n`).join('')}`,
    )
    await one.sh('flock -n -x /mnt/v/f true')
    const byGfid = `gfid=$(getfattr --only-values -n glusterfs.gfid.string /mnt/v/f)
      flock -x /mnt/v/f gluster volume clear-locks v gfid:$gfid kind all posix 0,0-0`
    expect(await one.sh(byGfid)).toContain('granted locks=1')
  })

  test('writes the state of the pool', async () => {
    const text = await one.sh('gluster get-state glusterd odir /data file s detail; cat /data/s')
    expect(text).toContain('Peer1.primary_hostname: server2\n')
    expect(text).toMatch(
      /Volume1.Brick2.status: Started\n.*spacefree: \d+Bytes\n[^]*Brick2.Client1.hostname/,
    )
    expect(await one.sh('gluster get-state odir /data file s volumeoptions; cat /data/s')).toMatch(
      /key\d+: nfs.disable/,
    )
    expect(await refusal('get-state odir /none')).toContain(
      'Output directory /none does not exist.',
    )
  })

  test('reads the volumes of another host, and commands from standard input', async () => {
    for (const words of [
      'volume info',
      '--xml volume info v',
      '--json volume info all',
      'volume list',
    ]) {
      expect(await one.gluster(`--remote-host=server2 ${words}`)).toBe(await one.gluster(words))
    }
    expect(await refusal('--remote-host=server2 volume info none')).toContain('does not exist')
    expect(await refusal('--remote-host=server2 volume stop v')).toContain('only for volume info')
    expect(await one.sh('echo volume list | gluster --xml')).toContain('<volume>v</volume>')
    await one.gluster('volume create idle server1:/data/idle force')
    expect(await one.gluster('system getspec idle')).toContain('type protocol/client')
  })

  test('opens files and directories by gfid', async () => {
    const script = `cd /mnt/v; echo text > d/g
      byGfid() { echo .gfid/$(getfattr --only-values -n glusterfs.gfid.string $1); }
      cat $(byGfid d/g); cd d; echo new > ../$(byGfid .)/h; cat h; /bin/pwd; ls -A ..`
    expect(await one.sh(script)).toBe('text\nnew\n/mnt/v/d\ncold\nd\nf\n')
    await expect(one.sh('stat /mnt/v/.gfid/11111111-1111-4111-8111-111111111111')).rejects.toThrow(
      /No such file/,
    )
  })

  test('shows a brick that gf_attach has stopped, which keeps its log file when it restarts', async () => {
    const childUp = () => one.sh(`grep -F 'child_up[1]' ${PRIVATE} | awk '{print $3}'`)
    expect(await childUp()).toBe('1\n')
    expect(await one.sh('ls /mnt/v/.meta/graphs/active')).toContain('v-client-1\n')
    const options = '/mnt/v/.meta/graphs/active/v-client-1/options'
    expect(await one.sh(`cat ${options}/remote-host`)).toBe('server2\n')
    expect(await one.sh(`ls ${options}`)).not.toContain('password')
    expect(await one.sh(`cat ${PRIVATE}`)).toContain('quorum-type = none\n')
    await expect(one.sh(`echo > ${PRIVATE}`)).rejects.toThrow(/not permitted/)
    const socket = `$(tr '\\0' '\\n' < /proc/$(cat /run/gluster/vols/v/*.pid)/cmdline | grep '\\.socket$')`
    await expect(two.sh(`gf_attach -d ${socket} /data/other`)).rejects.toThrow(/not \/data\/other/)
    await two.sh(`gf_attach -d ${socket} /data/b`)
    await until('the mount notices', WAIT_MS, async () => (await childUp()) === '0\n')
    await until('the brick is offline', WAIT_MS, async () => (await one.online('v'))[1] === false)
    expect(await one.attempt('volume statedump v')).toMatchObject({
      status: 0,
      err: `Warning: Brick ${BRICKS[1]} is not running.\n`,
    })
    await two.stopGlusterd()
    await two.startGlusterd()
    await until('the brick is back', WAIT_MS, async () => (await one.online('v'))[1] === true)
    expect(await two.gluster(`volume log locate v ${BRICKS[1]}`)).toContain(': /data/a "b" #c\n')
    await one.gluster('volume reset v')
    await until(
      'the default applies',
      WAIT_MS,
      async () => !(await one.gluster('volume log locate v')).includes(': /data'),
    )
  })
})
