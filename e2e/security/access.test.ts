// Access rules through real mounts: squashing, capabilities, auth lists, privileged ports, umask, manage-gids.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import {
  chmodSync,
  chownSync,
  existsSync,
  mkdirSync,
  readFileSync,
  statSync,
  writeFileSync,
} from 'node:fs'
import { text } from 'node:stream/consumers'
import { Cluster, lacksPrograms, longOnly, type Mount, run, until, WAIT_MS } from '@ashlar/testkit'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { obstacle } from '../support/mounted.ts'

const USER = 3000
const NOBODY = 65_534
/** Makes a mount on the server an outside client: bricks do not know this user name. */
const OUTSIDE = ['--xlator-option=*-client-*.username=outsider']

let cluster: Cluster

/** Runs a shell script in a directory; returns its exit status and standard error. */
async function sh(uid: number, directory: string, script: string, flags = '--clear-groups') {
  const identity = [`--reuid=${uid}`, `--regid=${uid}`, ...flags.split(' ')]
  const words = [...identity, 'bash', '--norc', '-ec', `cd '${directory}'; ${script}`]
  const { status, err } = await run('setpriv', words, { timeoutMs: 30_000 })
  return { status, err }
}

/** As `sh`, for root of a user namespace of `USER`. The process uses the mount before it has any capability. */
async function inContainer(directory: string, script: string) {
  const child = spawn('setpriv', [
    ...[`--reuid=${USER}`, `--regid=${USER}`, '--clear-groups', 'sh', '-c'],
    `cd "$1"; test -e absent; exec unshare -U sh -c 'echo; read _; exec bash --norc -ec "$0"' "$0"`,
    ...[script, directory],
  ])
  await once(child.stdout, 'data')
  for (const map of ['uid_map', 'gid_map'])
    writeFileSync(`/proc/${child.pid}/${map}`, `0 ${USER} 1\n1 200000 65536\n`)
  child.stdin.end('\n')
  const [err, [status]] = await Promise.all([text(child.stderr), once(child, 'exit')])
  return { status, err }
}

const capable = (list: string) => `--clear-groups --inh-caps=${list} --ambient-caps=${list}`
const BACKUP = capable('+dac_read_search')
const ALL_CAPABILITIES = capable('+chown,+dac_override,+fowner')
const OK = { status: 0, err: '' }
const DENIED = { status: 1, err: expect.stringMatching(/not permitted|Permission denied/) }
const WORKLOAD = `umask 077
  for i in 1 2 3 4; do mkdir s$i; echo a >s$i/f; mv s$i/f s$i/g$i; mv s$i t$i; ln t$i/g$i t$i/h; done
  for i in 1 2 3 4; do echo b >x; mv x t$i/g$i; test "$(cat t$i/g$i t$i/h | xargs)" = 'b a'; done
  setfattr -n user.a -v b t1; chmod 4755 t1/h; echo c >>t1/h
  test $UID = 0 -o "$(stat -c %a t1/h)" = 755
  rm -r t?; test -z "$(ls -A)"`

longOnly(describe.skipIf(obstacle !== undefined || lacksPrograms('setfattr')))(
  'access rules',
  () => {
    beforeAll(async () => {
      cluster = await Cluster.start()
      chmodSync(cluster.path, 0o755)
    })
    afterAll(() => cluster?.[Symbol.asyncDispose]())

    describe('root-squash on a distributed replicated volume', () => {
      let admin: Mount
      let outside: Mount
      beforeAll(async () => {
        await cluster.volume('squash', 4, { 'server.root-squash': 'on' }, ['replica', '2'])
        admin = await cluster.mount('squash', { words: ['--no-root-squash=yes'] })
        outside = await cluster.mount('squash', { words: OUTSIDE })
        for (const [name, uid, mode] of [
          ['home', USER, 0o700],
          ['tmp', 0, 0o1777],
        ] as const) {
          mkdirSync(`${admin.path}/${name}`)
          chmodSync(`${admin.path}/${name}`, mode)
          chownSync(`${admin.path}/${name}`, uid, uid)
        }
        writeFileSync(`${admin.path}/secret`, 'secret', { mode: 0o600 })
      }, 120_000)

      test('a user works in a private directory from outside the pool', async () => {
        expect(await sh(USER, `${outside.path}/home`, WORKLOAD)).toEqual(OK)
      })

      test('squashed root works in a sticky directory', async () => {
        expect(await sh(0, `${outside.path}/tmp`, WORKLOAD)).toEqual(OK)
      })

      test('no-root-squash on a server exempts root only', async () => {
        expect(statSync(`${admin.path}/secret`).uid).toBe(0)
        expect(await sh(USER, admin.path, 'cat secret')).toEqual(DENIED)
      })

      test('capabilities count only on a mount that is exempt from squashing', async () => {
        for (const script of [
          'cat secret',
          'chmod 644 secret',
          `chown ${USER} secret`,
          'rm -f secret',
        ])
          expect(await sh(USER, outside.path, script, ALL_CAPABILITIES), script).toEqual(DENIED)
        expect(await sh(USER, admin.path, 'cat secret', BACKUP)).toEqual(OK)
      })

      test.each(['--no-root-squash=yes', '--client-pid=-6'])(
        '%s has no effect outside the pool',
        async flag => {
          const { path } = await cluster.mount('squash', {
            words: [flag, '--capability', ...OUTSIDE],
          })
          expect(await sh(0, path, `touch tmp/f${flag}`)).toEqual(OK)
          expect(statSync(`${admin.path}/tmp/f${flag}`).uid).toBe(NOBODY)
          for (const script of [
            `chown 1234 tmp/f${flag}`,
            'cat secret',
            'echo x >>secret',
            'rm secret',
            'touch home/f',
            'mknod tmp/null c 1 3',
            `setfattr -n security.capability -v 0sAQAAAoAAAAAAAAAAAAAAAAAAAAA= tmp/f${flag}`,
          ])
            expect([script, await sh(0, path, script)]).toEqual([script, DENIED])
        },
      )

      test('an open private file and its lock survive a graph switch', async () => {
        const user = `setpriv --reuid=${USER} --regid=${USER} --clear-groups`
        const script = `umask 077; exec 3>home/open; flock 3; echo a >&3; touch tmp/ready
        until test -e tmp/go; do sleep 0.1; done; echo b >&3; cat home/open`
        const writer = run('bash', ['-c', `cd ${outside.path}; ${user} bash -ec '${script}'`])
        await until('the file is open', WAIT_MS, () => existsSync(`${admin.path}/tmp/ready`))
        await cluster.command('volume', 'set', 'squash', 'performance.open-behind', 'off')
        await until('the graph is switched', WAIT_MS, () =>
          readFileSync(outside.log, 'utf8').includes('switched to'),
        )
        writeFileSync(`${admin.path}/tmp/go`, '')
        expect(await writer).toMatchObject({ status: 0, out: 'a\nb\n' })
      })

      test('all-squash maps every user, and everything still works', async () => {
        mkdirSync(`${admin.path}/shared`)
        chmodSync(`${admin.path}/shared`, 0o777)
        await cluster.command('volume', 'set', 'squash', 'server.all-squash', 'on')
        const shared = `${outside.path}/shared`
        const probe = `: >p; owner=$(stat -c %u p); rm p; test $owner = ${NOBODY}`
        await until(
          'all-squash applies',
          WAIT_MS,
          async () => (await sh(USER, shared, probe)).status === 0,
        )
        expect(await sh(0, shared, WORKLOAD)).toEqual(OK)
      })
    })

    describe('capabilities', () => {
      let path: string
      beforeAll(async () => {
        await cluster.volume('caps', 2)
        path = (await cluster.mount('caps', { words: OUTSIDE })).path
        const script = `install -d -o ${USER} -g ${USER} home; umask 077; mkdir private; echo a >private/f`
        expect(await sh(0, path, script)).toEqual(OK)
      }, 120_000)

      test("a rootless container manages its service's files", async () => {
        const script = `mkdir -m 700 data; touch f; chown 33:33 data f; chmod 600 f; touch -d 2020-01-01 f
        for i in 1 2 3 4; do mv f data/$i; echo a >>data/$i; mv data/$i f; done; cd data; ${WORKLOAD}`
        expect(await inContainer(`${path}/home`, script)).toEqual(OK)
        expect(statSync(`${path}/home/f`)).toMatchObject({ uid: 200_032, gid: 200_032, size: 8 })
      })

      test('a backup account reads everything', async () => {
        expect(await sh(USER, path, 'grep -r a private', BACKUP)).toEqual(OK)
      })

      test('a user namespace does not lift an ACL that only the bricks check', async () => {
        const withoutAcls = (await cluster.mount('caps', { words: ['--no-acl'] })).path
        // Mode 666, and no permission for USER.
        const acl =
          '0x0200000001000600ffffffff02000000b80b000004000600ffffffff10000600ffffffff20000600ffffffff'
        const script = `touch barred; setfattr -n system.posix_acl_access -v ${acl} barred`
        expect(await sh(0, path, script)).toEqual(OK)
        expect(await inContainer(withoutAcls, 'echo a >>barred')).toEqual(DENIED)
        expect(await sh(USER, withoutAcls, 'echo a >>barred', ALL_CAPABILITIES)).toEqual(OK)
      })

      test('they change no file that WORM retains', async () => {
        await cluster.volume('worm', 1, { 'features.worm-file-level': 'on' })
        const worm = await cluster.mount('worm')
        expect(await sh(0, worm.path, 'echo a >f; chmod 444 f')).toEqual(OK)
        for (const script of ['echo b >>f', 'truncate -s 0 f', 'mv f g', 'rm -f f'])
          expect((await sh(USER, worm.path, script, ALL_CAPABILITIES)).err, script).toMatch(
            /Read-only/,
          )
        expect(readFileSync(`${worm.path}/f`, 'utf8')).toBe('a\n')
      })
    })

    test('auth.reject takes a host name, and a list typed with spaces', async () => {
      await cluster.volume('auth', 1, { 'auth.reject': `192.0.2.1 ${cluster.host}` })
      await expect(cluster.mount('auth', { words: OUTSIDE })).rejects.toThrow(
        /Authentication failed/,
      )
    })

    longOnly(test)('a brick serves IPv6 clients, and auth.allow takes an IPv6 subnet', async () => {
      await cluster.volume('six', 1, { 'auth.allow': '::/120' })
      const via = (host: string) => ({
        words: [...OUTSIDE, `--xlator-option=*-client-*.remote-host=${host}`],
      })
      const { path } = await cluster.mount('six', via('::1'))
      expect(await sh(0, path, 'touch f')).toEqual(OK)
      await expect(cluster.mount('six', via('127.0.0.1'))).rejects.toThrow(/Authentication failed/)
    })

    test('manage-gids ignores a group that only the client knows; privileged ports', async () => {
      await cluster.volume('gids', 1, {
        'server.manage-gids': 'on',
        'server.allow-insecure': 'off',
      })
      const { path } = await cluster.mount('gids')
      mkdirSync(`${path}/d`)
      chownSync(`${path}/d`, 0, 6000)
      chmodSync(`${path}/d`, 0o770)
      expect(await sh(USER, path, 'touch d/f', '--groups=6000')).toEqual(DENIED)
    })

    test('storage.owner-uid gives the root directory to a user; notices go to standard error', async () => {
      await cluster.volume('owned', 1, { 'storage.owner-gid': '37' })
      const { path } = await cluster.mount('owned')
      const set = await cluster.gluster(
        'volume',
        'set',
        'owned',
        'owner-uid',
        '36',
        'io-thread-count',
        '8',
      )
      expect(set).toMatchObject({
        status: 0,
        err: expect.stringMatching(/^volume set: notice: .*no effect/),
      })
      await until(
        'the user may write',
        WAIT_MS,
        async () => (await sh(36, path, 'touch f')).status === 0,
      )
      expect(statSync(path)).toMatchObject({ uid: 36, gid: 37 })
    })

    longOnly(test)('a squashed user creates files in new directories after add-brick', async () => {
      await cluster.volume('grown', 2)
      const { path: admin } = await cluster.mount('grown')
      mkdirSync(`${admin}/home/user`, { recursive: true })
      chownSync(`${admin}/home/user`, USER, USER)
      await cluster.command('volume', 'set', 'grown', 'server.root-squash', 'on')
      const brick = `${cluster.host}:${cluster.brickPath('grown', 3)}`
      await cluster.command('volume', 'add-brick', 'grown', brick, 'force')
      const { path } = await cluster.mount('grown', { words: OUTSIDE })
      const script = 'mkdir d{1..6}; touch d{1..6}/f{1..9}; rm -r d?'
      expect(await sh(USER, `${path}/home/user`, script)).toEqual(OK)
    })

    test('the umask applies without features.acl', async () => {
      await cluster.volume('noacl', 1, { 'features.acl': 'off' })
      const { path } = await cluster.mount('noacl')
      expect(await sh(0, path, 'umask 077; touch f; mkdir d; mkfifo p')).toEqual(OK)
      const modes = ['f', 'd', 'p'].map(name => statSync(`${path}/${name}`).mode & 0o777)
      expect(modes).toEqual([0o600, 0o700, 0o600])
    })
  },
)
