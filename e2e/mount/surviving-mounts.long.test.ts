/** Mounts whose process is replaced by `ashlar remount`, or dies under the option `recover`. */

import { readdirSync, statSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import {
  killMountWorker,
  mountWorker,
  poolSkipReason,
  sampled,
  sized,
  TestPool,
  type TestServer,
  until,
  WAIT_MS,
} from '@ashlar/testkit'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'

const LOAD = fileURLToPath(new URL('../support/mount-load.py', import.meta.url))
const FSX = process.env['ASHLAR_FSX']
if (FSX === undefined) process.stderr.write('no fsx in the handovers: ASHLAR_FSX is not set\n')
const RUN_MS = 1_200_000
const TYPES = {
  plain: ['', 1],
  replica: ['replica 3', 3],
  disperse: ['disperse 6 redundancy 2', 6],
  stripe: ['stripe 2', 2],
} as const
type Type = keyof typeof TYPES

const PRELUDE = `import errno, fcntl, os, signal, subprocess, time
def sh(script): return subprocess.run(['bash', '-ec', script], check=True, cwd='/', stdout=subprocess.PIPE, text=True).stdout
def until(condition):
    while not condition(): time.sleep(0.05)
def fails(code, call, *args):
    try: call(*args)
    except OSError as error: assert error.errno == code, error
    else: assert False, f'{call} has succeeded'
def put(path, text):
    with open(path, 'w') as file: file.write(text)
`

let pool: TestPool
let host: TestServer

const bricks = (type: Type, prefix: string) =>
  Array.from({ length: TYPES[type][1] }, (_, n) => `server1:/data/${prefix}${n}`).join(' ')
const python = (script: string) =>
  host.sh(`python3 - <<'END'\n${PRELUDE}${script}\nEND`, { timeoutMs: 300_000 })
const processes = async () =>
  (await host.sh("pgrep -f '^[^ ]*/glusterfs .* /mnt/a *$' || true")).split('\n').length - 1

async function start(type: Type, options?: string) {
  await host.gluster(`volume create gv0 ${TYPES[type][0]} ${bricks(type, 'b')} force`)
  await host.gluster('volume start gv0')
  await host.sh('mkdir /mnt/a /mnt/b')
  if (options === undefined) return
  await host.sh(
    `mount.glusterfs server1:gv0 /mnt/a -o pid-file=/run/a.pid,${options}; mount.glusterfs server1:gv0 /mnt/b`,
  )
}

/** Every program of the load takes a step between two calls of `disturb`. */
async function underLoad(words: string[], count: number, disturb: () => Promise<unknown>) {
  const load = host.machine.succeed('python3', [LOAD, ...words], { timeoutMs: RUN_MS })
  const directory = host.machine.path('/run/load')
  const steps = () => readdirSync(directory).map(name => statSync(`${directory}/${name}`).size)
  const rounds = async () => {
    await until('the load starts', WAIT_MS, () => steps().every(size => size > 0))
    for (let round = 0; round < count; round++) {
      await disturb()
      const before = steps()
      await until('no caller hangs', WAIT_MS, () => steps().every((size, n) => size > before[n]))
    }
    await host.sh('touch /run/stop')
  }
  await Promise.all([load, rounds()])
}

describe.skipIf(poolSkipReason() !== undefined)('a mount', { timeout: RUN_MS }, () => {
  beforeEach(async () => {
    pool = await TestPool.create()
    ;[host] = await pool.form(1)
  }, WAIT_MS)
  afterEach(() => pool[Symbol.asyncDispose](), WAIT_MS)

  it.each(['replica', 'disperse'] as const)('fails no call in handovers on %s', async type => {
    await start(type, type === 'replica' ? 'rw' : 'recover')
    const script = `until [ -e /run/stop ]; do ${FSX} -q -N 500 -S $((++n)) -P /run /mnt/a/fsx; done`
    await Promise.all([
      FSX && host.sh(script, { timeoutMs: RUN_MS }),
      underLoad([], sized(10, 50), () => host.sh('ashlar remount /mnt/a')),
    ])
    await host.healed('gv0')
    await host.sh('umount /mnt/a')
    await until('its processes exit', WAIT_MS, async () => (await processes()) === 0)
  })

  it.each([
    ['replica', 'on', sized(10, 50)],
    ['disperse', 'off', sized(5, 20)],
  ] as const)('reports no wrong success in kills on %s, resend %s', async (type, resend, count) => {
    await start(type, `recover,recover-limit=${count},recover-resend=${resend}`)
    await underLoad(resend === 'on' ? ['crash'] : ['crash', 'aborts'], count, () =>
      killMountWorker(host, '/mnt/a'),
    )
    expect(await host.sh("grep -c 'restarting the mount' /var/log/glusterfs/mnt-a.log")).toBe(
      `${count}\n`,
    )
  })

  it('fails its callers after `recover-limit` restarts', async () => {
    await start('plain', 'recover,recover-limit=2')
    await killMountWorker(host, '/mnt/a')
    await host.gluster('volume stop gv0')
    await host.sh(`kill -KILL ${await mountWorker(host, '/mnt/a')}`)
    await until(
      'attempts exceed the limit',
      WAIT_MS,
      async () =>
        Number(await host.sh("grep -c 'restarting the mount' /var/log/glusterfs/mnt-a.log")) > 3,
    )
    await host.gluster('volume start gv0')
    await host.sh('mkdir /mnt/a/recovered')
    await host.sh(`kill -KILL ${await mountWorker(host, '/mnt/a')}`)
    await until('the holder gives up', WAIT_MS, async () => (await processes()) === 0)
    await expect(host.sh('mkdir /mnt/a/late')).rejects.toThrow('not connected')
  })

  it('keeps its listings, directories and mounts below it', async () => {
    await start('replica', 'rw')
    await host.gluster(
      'volume set gv0 cluster.read-hash-mode 2 cluster.choose-local off features.uss on',
    )
    await python(`
sh('cd /mnt/a; mkdir d cwd gone below; touch d/{1..400}$(printf %0200d); echo old > f; mount -t tmpfs none below')
sh('gluster snapshot create s gv0 no-timestamp; gluster snapshot activate s')
until(lambda: os.path.exists('/mnt/a/.snaps/s/f'))
listing, snapshot, gone = os.scandir('/mnt/a/d'), open('/mnt/a/.snaps/s/f'), os.open('/mnt/a/gone', 0)
names = [next(listing).name]
os.rename('/mnt/a/cwd', '/mnt/a/gone'); os.chdir('/mnt/a/gone')
before = open('/run/a.pid').read()
assert len(sh('ashlar remount --all').splitlines()) == 2
assert open('/run/a.pid').read() != before
assert sorted(names + [each.name for each in listing]) == sorted(os.listdir('/mnt/b/d'))
put('new', 'text')
assert (os.getcwd(), snapshot.read(), os.fstat(gone).st_nlink) == ('/mnt/a/gone', 'old\\n', 0)
assert os.path.ismount('/mnt/a/below')`)
  })

  it.each(['handover', 'crash'])('serves nothing stale after a %s', async kind => {
    await start('plain', 'recover')
    const worker = await mountWorker(host, '/mnt/a')
    await python(`
sh('cd /mnt/b; mkdir d; for f in closed open renamed plain; do echo old > d/$f; touch -d @1 d/$f; done')
def cached():
    sh('cat /mnt/a/d/*; stat /mnt/a/d/*; sleep 1.2; kill -STOP ${worker}')
    probe = subprocess.run('timeout -s KILL 1 stat /mnt/a/d/{closed,open,renamed}', shell=True, executable='bash', capture_output=True)
    os.kill(${worker}, signal.SIGCONT)
    return probe.returncode == 0
until(cached)
fd, plain = os.open('/mnt/a/d/open', 0), os.open('/mnt/a/d/plain', 0)
${kind === 'crash' ? `os.kill(${worker}, signal.SIGKILL)` : "sh('ashlar remount /mnt/a')"}
sh('cd /mnt/b/d; mv renamed other; echo new 1<> plain; for f in closed open; do echo new 1<> $f; touch -d @1 $f; done')
os.statvfs('/mnt/a')
${kind === 'crash' ? "assert os.pread(plain, 3, 0) == b'new'" : ''}
until(lambda: not os.path.exists('/mnt/a/d/renamed') and 'other' in os.listdir('/mnt/a/d'))
until(lambda: (open('/mnt/a/d/closed').read(), os.pread(fd, 9, 0)) == ('new\\n', b'new\\n'))`)
  })

  it('tells exactly its writers and lock holders of a crash', async () => {
    await start('plain', 'recover')
    await python(`
dirty, twin, synced, locked, unlocked = (os.open(f'/mnt/a/{name}', os.O_RDWR | os.O_CREAT) for name in 'ddslu')
os.write(synced, b'x'); os.fsync(synced); os.write(dirty, b'x')
fcntl.lockf(locked, fcntl.LOCK_EX); fcntl.lockf(unlocked, fcntl.LOCK_EX); fcntl.lockf(unlocked, fcntl.LOCK_UN)
os.kill(${await mountWorker(host, '/mnt/a')}, signal.SIGKILL)
os.statvfs('/mnt/a')
fails(errno.EIO, os.close, os.dup(dirty))
new = os.open('/mnt/a/d', os.O_RDWR)
fails(errno.EIO, os.fsync, new)
sh('ashlar remount /mnt/a; flock -n /mnt/b/l true')
os.pread(dirty, 1, 0)
for fd in (dirty, twin, locked):
    for call in ((os.write, b'x'), (os.ftruncate, 0), (os.fsync,), (os.fsync,), (os.close,)): fails(errno.EIO, call[0], fd, *call[1:])
for fd in (synced, unlocked, new): os.write(fd, b'y'); os.fsync(fd); os.close(fd)`)
  })

  it('keeps an exclusive lock on a read-only volume', async () => {
    await start('replica', 'rw')
    await python(`
sh('touch /mnt/a/f; gluster volume set gv0 features.read-only on')
until(lambda: subprocess.run(['touch', '/mnt/b/f'], capture_output=True).returncode)
fd = os.open('/mnt/a/f', 0)
fcntl.flock(fd, fcntl.LOCK_EX)
sh('ashlar remount /mnt/a')
fails(errno.EAGAIN, fcntl.flock, os.open('/mnt/b/f', 0), fcntl.LOCK_EX | fcntl.LOCK_NB)`)
  })

  it('syncs the blocks of a sharded file that its predecessor has written', async () => {
    await start('plain')
    await host.gluster('volume set gv0 features.shard on features.shard-block-size 4MB')
    await host.sh(`mount.glusterfs server1:gv0 /mnt/a; head -c 20M /dev/zero > /mnt/a/f
      ashlar remount /mnt/a; gluster volume profile gv0 start; gluster volume profile gv0 info clear; sync /mnt/a/f`)
    expect(await host.gluster('volume profile gv0 info')).toMatch(/ 5 +FSYNC$/m)
  })

  it('serves on if its successor fails, and says why', async () => {
    await start('replica', 'rw')
    const worker = await mountWorker(host, '/mnt/a')
    const [{ port }] = (await host.get('/volumes/gv0/status')).bricks
    await host.sh(
      `nft 'table inet t { chain c { type filter hook input priority 0; tcp dport ${port} tcp flags syn reject; }; }'`,
    )
    await expect(host.sh('ashlar remount /mnt/a')).rejects.toThrow(
      'does not reach server1:/data/b0. The old process serves on',
    )
    await host.sh('nft delete table inet t')
    // A successor that dies during the pause, while a lock is held and another is awaited.
    await python(`
import glob, socket, threading
held, awaited, rival = open('/mnt/a/held', 'w'), open('/mnt/a/awaited', 'w'), open('/mnt/b/awaited', 'w')
fcntl.flock(held, fcntl.LOCK_EX); fcntl.flock(rival, fcntl.LOCK_EX)
waiter = threading.Thread(target=fcntl.flock, args=(awaited, fcntl.LOCK_EX)); waiter.start()
def successor(*calls):
    with socket.socket(socket.AF_UNIX) as control, control.makefile() as replies:
        control.connect(*glob.glob('/run/gluster/mounts/*.${worker}'))
        for call in calls:
            control.send(b'{"call":"%s","args":{"unopened":[]}}\\n' % call)
            assert replies.readline().startswith('{"value"')
        rival.close()
successor(b'suspend'); waiter.join()
os.write(held.fileno(), b'x')
for name in ('held', 'awaited'): fails(errno.EAGAIN, fcntl.flock, open(f'/mnt/b/{name}', 'a'), fcntl.LOCK_EX | fcntl.LOCK_NB)
successor(b'suspend', b'locks')
fails(errno.EBADF, os.write, held.fileno(), b'x')
sh('flock /mnt/b/held true')`)
    expect(await mountWorker(host, '/mnt/a')).toBe(worker)
    await host.sh(`rm /run/gluster/mounts/*.${worker}`)
    await expect(host.sh('ashlar remount /mnt/a')).rejects.toThrow('0.2.0 or earlier')
    await expect(host.sh('ashlar remount /data')).rejects.toThrow('no volume is mounted')
    expect(await host.sh('ashlar doctor || true')).toMatch(
      /warning +mounts +"\/mnt\/a".*0\.2\.0[^]*ok +mounts +"\/mnt\/b"/,
    )
  })

  it('keeps its foreground process, pid file and signals, also without root', async () => {
    await start('plain')
    await host.sh(
      'chown nobody /mnt/a; mkdir -m 777 /run/user; mknod -m 666 /data/fuse c 10 229; mount --bind /data/fuse /dev/fuse',
    )
    const nobody = 'setpriv --reuid nobody --regid nogroup --clear-groups'
    for (const [user, flags, end] of [
      ['', '', 'kill $pid'],
      ['', '--recover', 'umount /mnt/a'],
      [nobody, '--recover', 'kill $pid'],
    ])
      await host.sh(`cd $(${user} mktemp -d -p /run/user); export ASHLAR_RUNDIR=$PWD
        ${user} glusterfs -N ${flags} -s server1 --volfile-id gv0 -p pid -l log /mnt/a & pid=$!
        until [ -s pid ]; do kill -0 $pid; sleep 0.1; done
        ashlar remount /mnt/a; ${user} ashlar remount --all; ${user} ls /mnt/a
        [ $(cat pid) = $pid ]; grep -q 'taken over' log
        ${end}; wait $pid
        [ ! -e pid ]; [ -z "$(grep ' /mnt/a ' /proc/mounts)" ]`)
    await until('its processes exit', WAIT_MS, async () => (await processes()) === 0)
  })

  it.each(sampled(['replica', 'disperse'], ['plain', 'replica', 'disperse', 'stripe'] as const))(
    'keeps deleted files and listings while a %s volume changes',
    async type => {
      await start(type, 'rw')
      if (type === 'replica')
        await host.gluster('volume set gv0 features.shard on features.shard-block-size 4MB')
      await python(`
sh('cd /mnt/a; mkdir d; touch d/{1..300}$(printf %0200d); echo old > replaced; echo new > new')
replaced, deleted, text = os.open('/mnt/a/replaced', 0), os.open('/mnt/a/deleted', os.O_RDWR | os.O_CREAT), b''
os.rename('/mnt/a/new', '/mnt/a/replaced'); os.unlink('/mnt/a/deleted')
def check():
    global text
    text += os.urandom(1000); os.pwrite(deleted, text[-1000:], 5_000_000 + len(text) - 1000); os.fsync(deleted)
    for fd in (replaced, deleted): os.posix_fadvise(fd, 0, 0, os.POSIX_FADV_DONTNEED)
    assert (os.pread(replaced, 9, 0), os.pread(deleted, 99_999, 5_000_000)) == (b'old\\n', text)
check()
switches = lambda: open('/var/log/glusterfs/mnt-a.log').read().count('switched')
listing, before = os.scandir('/mnt/a/d'), switches()
names = [next(listing).name]
sh('gluster volume add-brick gv0 ${bricks(type, 'c')} force')
until(lambda: switches() > before); check()
sh('ashlar remount /mnt/a'); check()
assert sorted(names + [each.name for each in listing]) == sorted(os.listdir('/mnt/b/d'))
move = 'gluster --mode=script --wait volume replace-brick gv0 server1:/data/b0 server1:/data/moved'
sh(f'{move} start force'); check()
sh(f'{move} commit'); check()
until(lambda: sh('pgrep -cf "brick-name./data/b[0]" || true') == '0\\n'); check()
carried = lambda: [name for name in os.listdir('/data/moved/.glusterfs/unlink') if len(name) == 36]
assert len(carried()) == 2
os.close(replaced); os.close(deleted)`)
    },
  )

  it('keeps a lock that was requested again after a signal', async () => {
    await start('plain', 'rw')
    await python(`
own, rival = open('/mnt/a/f', 'w'), open('/mnt/b/f', 'w')
fcntl.flock(rival, fcntl.LOCK_EX)
signals = []
signal.signal(signal.SIGALRM, lambda *_: signals.append(1))
import threading
threading.Thread(target=lambda: (until(lambda: len(signals) > 2), fcntl.flock(rival, fcntl.LOCK_UN))).start()
signal.setitimer(signal.ITIMER_REAL, 0.2, 0.2)
fcntl.flock(own, fcntl.LOCK_EX)
signal.setitimer(signal.ITIMER_REAL, 0)
os.fsync(own.fileno())
fails(errno.EAGAIN, fcntl.flock, rival, fcntl.LOCK_EX | fcntl.LOCK_NB)`)
  })
})
