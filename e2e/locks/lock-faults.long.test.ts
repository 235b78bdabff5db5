/** Locks and deleted files of programs on kernel mounts, while links and bricks fail. */

import {
  diskPoolSkipReason,
  sampled,
  TestPool,
  type TestServer,
  until,
  WAIT_MS,
} from '@ashlar/testkit'
import { createInterface } from 'node:readline'
import { describe, expect, it } from 'vitest'

const TYPES = [
  ['replica', 'replica 3'],
  ['disperse', 'disperse 3 redundancy 1'],
]
/** Evaluates each line, and prints the result or the errno's name. */
const PYTHON = `
import errno, mmap, os, signal, sys
from fcntl import *
signal.signal(signal.SIGALRM, lambda *_: 1 / 0)
fd = os.open('/mnt/lock', os.O_RDWR | os.O_CREAT)
def save(fd, text): os.pwrite(fd, text, 0); os.fsync(fd)
for line in sys.stdin:
    try: exec(line); print('ok', flush=True)
    except OSError as error: print(errno.errorcode[error.errno].replace('EDEADLOCK', 'EDEADLK'), flush=True)
    except ZeroDivisionError: print('interrupted', flush=True)
`

/** A program on a client. Each call runs one line of Python. */
function program(client: TestServer) {
  const child = client.machine.spawn('python3', ['-c', PYTHON])
  const lines = createInterface(child.stdout)[Symbol.asyncIterator]()
  return async (line: string) => {
    child.stdin.write(`${line}\n`)
    return (await lines.next()).value
  }
}

async function start(pool: TestPool, type: string) {
  const servers = await pool.form(3)
  const bricks = servers.map(({ name }) => `${name}:/data/b`)
  await servers[0].gluster(`volume create gv0 ${type} ${bricks.join(' ')} force`)
  await servers[0].gluster('volume set gv0 server.tcp-user-timeout 10')
  await servers[0].gluster('volume start gv0')
  const clients = [await pool.client('gv0'), await pool.client('gv0', { number: 2 })]
  await clients[0].sh('touch /mnt/lock')
  return { servers, clients, one: program(clients[0]), other: program(clients[1]) }
}

describe.skipIf(diskPoolSkipReason() !== undefined)('locks', { timeout: 400_000 }, () => {
  it.each(sampled(['replica'], TYPES))(
    'and a deleted file outlast a fault of each brick in turn on %s',
    async (_, type) => {
      await using pool = await TestPool.create()
      const { servers, one, other } = await start(pool, type)
      expect(await one('flock(fd, LOCK_EX)')).toBe('ok')
      expect(
        await one("gone = os.open('/mnt/gone', os.O_RDWR | os.O_CREAT); os.unlink('/mnt/gone')"),
      ).toBe('ok')
      let standby = 'waiting'
      void other('flock(fd, LOCK_EX)').then(result => (standby = result))
      const faults = [
        ['pkill -STOP -x glusterfsd', 'pkill -CONT -x glusterfsd'],
        ['pkill -KILL -x glusterfsd', 'gluster volume start gv0 force'],
      ]
      for (const [begin, end] of faults) {
        for (const server of servers) {
          await server.sh(begin)
          expect(await one("save(fd, b'during')")).toBe('ok')
          await server.sh(end)
          await servers[0].healed('gv0')
          expect(await one("save(gone, b'after')")).toBe('ok')
        }
      }
      expect(standby).toBe('waiting')
      expect(await one('flock(fd, LOCK_UN)')).toBe('ok')
      await until('the standby has the lock', WAIT_MS, () => standby === 'ok')
    },
  )

  it.each(sampled(['disperse'], TYPES))(
    'that another machine has held are lost for good on %s',
    async (_, type) => {
      await using pool = await TestPool.create()
      const { clients, one, other } = await start(pool, type)
      expect(await one("lockf(fd, LOCK_EX); save(fd, b'old')")).toBe('ok')
      await clients[0].setConnected(false)
      expect(await other("lockf(fd, LOCK_EX); save(fd, b'new'); lockf(fd, LOCK_UN)")).toBe('ok')
      await clients[0].setConnected(true)
      await until('the first mount works again', WAIT_MS, () =>
        clients[0].sh('mkdir -p /mnt/back').then(() => true),
      )
      await until('the holder is told', WAIT_MS, async () => {
        const result = await one("save(fd, b'bad')")
        if (result === 'ok') expect.soft(result).toBe('EIO')
        return result === 'EIO'
      })
      expect(await one('lockf(fd, LOCK_EX | LOCK_NB)')).toBe('EIO')
      expect(await clients[1].sh('cat /mnt/lock')).toBe('new')
      expect(
        await one("fd = os.open('/mnt/lock', os.O_RDWR); lockf(fd, LOCK_EX); save(fd, b'own')"),
      ).toBe('ok')
    },
  )

  it('that are lost let no mapped page through another descriptor', async () => {
    await using pool = await TestPool.create()
    const { clients, one, other } = await start(pool, 'replica 3')
    expect(await one("flock(fd, LOCK_EX); save(fd, b'old'); mine = mmap.mmap(fd, 3)")).toBe('ok')
    expect(await one("idle = mmap.mmap(os.open('/mnt/lock', os.O_RDWR), 3)")).toBe('ok')
    await clients[0].setConnected(false)
    expect(await other("flock(fd, LOCK_EX); save(fd, b'new'); flock(fd, LOCK_UN)")).toBe('ok')
    await clients[0].setConnected(true)
    await until('the holder is told', WAIT_MS, async () => (await one('os.fsync(fd)')) === 'EIO')
    expect(await one("mine[:] = b'bad'; mine.flush()")).toBe('EIO')
    expect(await clients[1].sh('cat /mnt/lock')).toBe('new')
  })

  it('and their files survive the change from one brick to replica 3', async () => {
    await using pool = await TestPool.create()
    const [first, ...others] = await pool.form(3)
    await first.gluster(`volume create gv0 ${first.name}:/data/b force`)
    await first.gluster('volume start gv0')
    const clients = [await pool.client('gv0'), await pool.client('gv0', { number: 2 })]
    const [one, other] = clients.map(program)
    expect(await one("flock(fd, LOCK_EX); save(fd, b'old')")).toBe('ok')
    expect(
      await one("gone = os.open('/mnt/gone', os.O_RDWR | os.O_CREAT); save(gone, b'kept')"),
    ).toBe('ok')
    await clients[1].sh('chmod 666 /mnt/lock /mnt/gone && rm /mnt/gone')
    await first.gluster('volume set gv0 server.root-squash on')
    const added = others.map(({ name }) => `${name}:/data/b`).join(' ')
    expect(
      await first.sh(`gluster volume add-brick gv0 replica 3 ${added} force 2>&1`),
    ).not.toContain('Warning')
    expect(await one("os.pwrite(gone, b'w', 0); os.fsync(gone)")).toBe('ok')
    await until(
      'the deleted file reaches a new brick',
      WAIT_MS,
      async () => (await others[1].sh('cat /data/b/.glusterfs/unlink/* || true')) === 'wept',
    )
    await until('the writes reach a new brick', WAIT_MS, async () => {
      expect.soft(await one("save(fd, b'new')")).toBe('ok')
      return (await others[1].sh('cat /data/b/lock || true')) === 'new'
    })
    expect(await other('flock(fd, LOCK_EX | LOCK_NB)')).toBe('EAGAIN')
  })

  it('survive a stop of the volume and a blackout of its servers', async () => {
    await using pool = await TestPool.create({ fileSystem: 'xfs' })
    const { servers, one, other } = await start(pool, 'replica 3')
    expect(await one("lockf(fd, LOCK_EX); save(fd, b'old')")).toBe('ok')
    const outages = [
      () => servers[0].sh('gluster --mode=script volume stop gv0 && gluster volume start gv0'),
      () => pool.pullPlug(...servers).then(() => Promise.all(servers.map(server => server.boot()))),
    ]
    for (const outage of outages) {
      await outage()
      await until(
        'the rival is refused',
        WAIT_MS,
        async () => (await other('lockf(fd, LOCK_EX | LOCK_NB)')) === 'EAGAIN',
      )
      await until(
        'the holder writes',
        WAIT_MS,
        async () => (await one("save(fd, b'new')")) === 'ok',
      )
    }
  })

  it('follow POSIX when requests race, fail or upgrade', async () => {
    await using pool = await TestPool.create()
    const { one, other } = await start(pool, 'replica 3')
    const both = async (line: string) => (await Promise.all([one(line), other(line)])).toSorted()
    for (let round = 0; round < 200; round++) {
      expect(await both('flock(fd, LOCK_EX | LOCK_NB)')).toEqual(['EAGAIN', 'ok'])
      await both('flock(fd, LOCK_UN)')
    }
    expect(await both('lockf(fd, LOCK_SH)')).toEqual(['ok', 'ok'])
    expect(await one('lockf(fd, LOCK_EX | LOCK_NB)')).toBe('EAGAIN')
    expect(await one('signal.alarm(1); lockf(fd, LOCK_EX)')).toBe('interrupted')
    expect(await other('lockf(fd, LOCK_EX | LOCK_NB)')).toBe('EAGAIN')
    const upgrade = "exec('try: lockf(fd, LOCK_EX)\\nfinally: lockf(fd, LOCK_UN)')"
    expect(await both(upgrade)).toEqual(['EDEADLK', 'ok'])
    expect(await both('flock(fd, LOCK_SH)')).toEqual(['ok', 'ok'])
    expect(await both('flock(fd, LOCK_EX); flock(fd, LOCK_UN)')).toEqual(['ok', 'ok'])
  })
})
