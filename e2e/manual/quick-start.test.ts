// `npm start` as a newcomer has it: it lives, it ends without a trace, it finds its data again.
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import * as fs from 'node:fs/promises'
import { get } from 'node:https'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { json } from 'node:stream/consumers'
import { fileURLToPath } from 'node:url'
import {
  defaultAccess,
  DROP_INHERITED_MOUNTS,
  etcdSkipReason,
  isMounted,
  lacksPrograms,
  longOnly,
  mountsBelow,
  processesOf,
  run,
  signal,
  succeed,
  unmountPath,
  until,
  WAIT_MS,
} from '@ashlar/testkit'
import { afterEach, beforeAll, describe, expect, test } from 'vitest'
import { obstacle } from '../support/mounted.ts'
import { VOLUME_TYPES } from '../support/volume-types.ts'

beforeAll(defaultAccess)

const CHECKOUT = fileURLToPath(new URL('../..', import.meta.url))
const NOBODY = 65_534

/** What an owner may do with a directory whose mode denies him much; each line says how it went. */
const DIRECTORY_MODES = `
for mode in 000 100 200 300 400 444 500 600 666; do
  mkdir -p top/dir$mode/sub
  echo text > top/dir$mode/file
  cd top
  chmod $mode dir$mode && stat -c '%a %n' dir$mode
  ls dir$mode | sort
  cat dir$mode/file
  touch dir$mode/new
  mv dir$mode moved && stat -c '%a %n' moved
  touch -d @1000000000 moved && stat -c %Y moved
  setfattr -n user.note -v words moved
  mv moved ../across && mv ../across moved && stat -c '%a %n' moved
  rmdir moved
  chmod 700 moved && stat -c '%a %n' moved
  ls moved
  cat moved/file
  chmod $mode moved/sub
  rmdir moved/sub
  rm -r moved
  cd ..
done
rmdir top && echo done
`

const homes: string[] = []
const running: ChildProcess[] = []

function makeHome(name = 'ashlar-home-'): string {
  const home = mkdtempSync(join(tmpdir(), name))
  homes.push(home)
  return home
}

interface Started {
  readonly child: ChildProcess
  output(): string
  /** Exit status after a signal. */
  end(name: NodeJS.Signals): Promise<number | null>
}

function start(home: string, words: readonly string[] = ['npm', 'start']): Started {
  const [program, ...rest] = words as [string, ...string[]]
  const child = spawn(program, rest, {
    cwd: CHECKOUT,
    env: { ...process.env, ASHLAR_HOME: home },
    stdio: ['ignore', 'pipe', 'pipe'],
    detached: true,
  })
  running.push(child)
  let text = ''
  child.stdout?.on('data', (chunk: Buffer) => (text += String(chunk)))
  child.stderr?.on('data', (chunk: Buffer) => (text += String(chunk)))
  return {
    child,
    output: () => text,
    async end(name) {
      // As a terminal does it: to all of the foreground's processes.
      process.kill(-(child.pid as number), name)
      await until(
        'the quick start ends',
        WAIT_MS,
        () => child.exitCode !== null || child.signalCode !== null,
      )
      return child.exitCode
    },
  }
}

const QUICK = [process.execPath, 'bin/ashlar', 'demo']

async function started(quick: Started): Promise<void> {
  await until('the volume is mounted', WAIT_MS, () => {
    if (quick.child.exitCode !== null) throw new Error(quick.output())
    return quick.output().includes('Ctrl-C ends it')
  })
}

/** The printed token is valid at the printed address, and at no other address of the machine. */
async function logInToConsole(quick: Started): Promise<void> {
  const printed = /^Console: https:\/\/127\.0\.0\.1:(\d+) .*\nToken: +(\S+)$/m
  expect(quick.output()).toMatch(printed)
  const [, port, token] = printed.exec(quick.output()) as string[]
  const request = {
    port,
    path: '/v1/session',
    headers: { authorization: `Bearer ${token}` },
    agent: false,
    rejectUnauthorized: false,
  }
  const session = (host: string) => once(get({ ...request, host }), 'response')
  const [reply] = await session('127.0.0.1')
  expect(await json(reply)).toEqual({ name: 'demo', role: 'admin' })
  await expect(session('127.0.0.2')).rejects.toMatchObject({ code: 'ECONNREFUSED' })
}

afterEach(async () => {
  for (const child of running.splice(0)) if (child.exitCode === null) signal(child.pid, 'SIGKILL')
  for (const home of homes.splice(0)) {
    for (const path of mountsBelow(home)) await unmountPath(path, true)
    for (const pid of processesOf(home)) signal(pid, 'SIGKILL')
    rmSync(home, { recursive: true, force: true })
  }
})

describe.skipIf(obstacle !== undefined)('the quick start', { timeout: 300_000 }, () => {
  test('starts, exits cleanly, and finds the data again', async () => {
    // With a blank, as many a folder has it.
    const home = makeHome('ashlar home-')
    const first = start(home)
    await started(first)
    const mount = join(home, 'mnt')
    expect(first.output()).toContain(`Mounted: ${mount}`)
    await fs.cp(join(CHECKOUT, 'docs'), join(mount, 'docs'), { recursive: true })

    const exported = /^ {2}export (.*)$/m.exec(first.output())?.[1] as string
    const said = await succeed('bash', ['-ec', `export ${exported}\ngluster volume info gv0`])
    expect(said).toMatch(/Status: Started[^]*Number of Bricks: 1 x 3 = 3/)

    await logInToConsole(first)

    const rival = await run(QUICK[0] as string, QUICK.slice(1), {
      cwd: CHECKOUT,
      env: { ...process.env, ASHLAR_HOME: home },
    })
    expect(rival.status).toBe(1)
    expect(rival.err).toContain('already')

    // The prompt comes back when all is down: npm waits for us.
    expect(await first.end('SIGINT')).toBe(0)
    expect(processesOf(home)).toEqual([])
    expect(first.output()).toContain('Stopping')
    expect(isMounted(mount)).toBe(false)

    const second = start(home, QUICK)
    await started(second)
    await succeed('diff', ['-r', join(CHECKOUT, 'docs'), join(mount, 'docs')])
    await logInToConsole(second)
    expect(await second.end('SIGTERM')).toBe(0)
    expect(isMounted(mount)).toBe(false)
    expect(processesOf(home)).toEqual([])
  })

  longOnly(describe)('--type', () => {
    test.each(VOLUME_TYPES)('$name', async ({ name, label }) => {
      const home = makeHome()
      const quick = start(home, [...QUICK, '--type', name])
      await started(quick)
      await fs.writeFile(join(home, name, 'mnt/file'), 'written')
      const exported = /^ {2}export (.*)$/m.exec(quick.output())?.[1] as string
      const info = await succeed('bash', ['-ec', `export ${exported}\ngluster volume info gv0`])
      expect(info).toContain(`Type: ${label}\n`)
      expect(await quick.end('SIGINT')).toBe(0)
      expect(processesOf(home)).toEqual([])
    })
  })

  longOnly(test)('exits cleanly however often Ctrl-C is pressed', async () => {
    const home = makeHome()
    const quick = start(home)
    await started(quick)
    await until('the quick start ends', WAIT_MS, () => {
      signal(-(quick.child.pid as number), 'SIGINT')
      return quick.child.exitCode !== null || quick.child.signalCode !== null
    })
    expect(processesOf(home)).toEqual([])
    expect(isMounted(join(home, 'mnt'))).toBe(false)
  })

  longOnly(test)('prints next commands that work as typed', async () => {
    const home = makeHome("ashlar's home-")
    const quick = start(home, QUICK)
    await started(quick)
    const [here = ''] = quick.output().split('Mount it on another machine')
    const commands = [...here.matchAll(/^ {2}(.*)$/gm)].map(match => match[1] as string)
    expect(commands).toHaveLength(12)
    const brick = '$(cat "$ASHLAR_RUNDIR"/vols/gv0/*bricks-1.pid)'
    const script = commands.join('\n').replace('kill -9 PID', () => `kill -9 ${brick}`)
    await succeed('bash', ['-ec', script], {
      cwd: '/',
      env: { PATH: process.env['PATH'], HOME: home },
    })
    expect(await quick.end('SIGINT')).toBe(0)
    expect(processesOf(home)).toEqual([])
  })

  longOnly(test)('cleans up after a killed run', async () => {
    const home = makeHome()
    const killed = start(home, QUICK)
    await started(killed)
    await fs.writeFile(join(home, 'mnt/file'), 'kept')
    await killed.end('SIGKILL')
    expect(isMounted(join(home, 'mnt'))).toBe(true)
    const next = start(home, QUICK)
    await started(next)
    expect(await fs.readFile(join(home, 'mnt/file'), 'utf8')).toBe('kept')
    expect(await next.end('SIGINT')).toBe(0)
    expect(processesOf(home)).toEqual([])
  })

  longOnly(test)('exits cleanly when its glusterd dies', async () => {
    const home = makeHome()
    const quick = start(home, QUICK)
    await started(quick)
    const pid = Number(await fs.readFile(join(home, 'glusterd.pid'), 'utf8'))
    signal(pid, 'SIGKILL')
    await until('the quick start ends', WAIT_MS, () => quick.child.exitCode !== null)
    expect(quick.output()).toContain('glusterd has ended')
    expect(isMounted(join(home, 'mnt'))).toBe(false)
    expect(processesOf(home)).toEqual([])
  })

  longOnly(test)(
    'stops other volumes that the user has created, and starts them again',
    async () => {
      const home = makeHome()
      const first = start(home, QUICK)
      await started(first)
      const exported = /^ {2}export (.*)$/m.exec(first.output())?.[1] as string
      const gluster = (words: string): Promise<string> =>
        succeed('bash', ['-ec', `export ${exported}\ngluster --mode=script volume ${words}`])
      const host = /^Brick1: (.*):/m.exec(await gluster('info gv0'))?.[1] as string
      for (const name of ['a-first', 'halted', 'lost']) {
        await gluster(`create ${name} ${host}:${home}/${name} force`)
        await gluster(`start ${name}`)
      }
      await gluster('stop halted')
      expect(await first.end('SIGINT')).toBe(0)
      expect(processesOf(home)).toEqual([])
      rmSync(join(home, 'lost'), { recursive: true })

      const second = start(home, QUICK)
      await started(second)
      expect(await gluster('info a-first')).toContain('Status: Started')
      expect(await gluster('info halted')).toContain('Status: Stopped')
      expect(second.output()).toContain('Volume lost does not start again.')
      await gluster('stop a-first')
      await gluster('stop gv0')
      await gluster('delete gv0')
      await gluster('start halted')
      expect(await second.end('SIGINT')).toBe(0)
      expect(processesOf(home)).toEqual([])

      const third = start(home, QUICK)
      await started(third)
      expect(await gluster('info a-first')).toContain('Status: Stopped')
      expect(await gluster('info halted')).toContain('Status: Started')
      expect(await third.end('SIGINT')).toBe(0)
    },
  )

  longOnly(test)('exits cleanly when its output pipe is closed', async () => {
    const home = makeHome()
    const quick = start(home, QUICK)
    await started(quick)
    quick.child.stdout?.destroy()
    expect(await quick.end('SIGINT')).toBe(0)
    expect(isMounted(join(home, 'mnt'))).toBe(false)
    expect(processesOf(home)).toEqual([])
  })

  longOnly(test)('works on a machine that is called localhost', async () => {
    const home = makeHome()
    const named = 'hostname localhost; exec bin/ashlar demo'
    const quick = start(home, ['unshare', '--uts', 'bash', '-c', named])
    await started(quick)
    expect(await quick.end('SIGINT')).toBe(0)
    expect(processesOf(home)).toEqual([])
  })

  longOnly(test)('exits while the mount is in use', async () => {
    const home = makeHome()
    const quick = start(home, QUICK)
    await started(quick)
    const handle = await fs.open(join(home, 'mnt/open'), 'w')
    expect(await quick.end('SIGINT')).toBe(0)
    expect(quick.output()).toContain('was in use')
    await handle.close().catch(() => undefined)
    expect(processesOf(home)).toEqual([])
  })

  longOnly(test)('exits while another mount namespace has a copy of the mount', async () => {
    const home = makeHome()
    const quick = start(home, QUICK)
    await started(quick)
    const container = spawn('unshare', ['--mount', 'bash', '-c', 'echo here; read'])
    running.push(container)
    await once(container.stdout, 'data')
    expect(await quick.end('SIGINT')).toBe(0)
    expect(processesOf(home)).toEqual([])
    container.stdin.end()
  })

  test('reports why a directory cannot be used', async () => {
    const file = join(makeHome(), 'file')
    await fs.writeFile(file, '')
    const { status, err } = await run(QUICK[0] as string, QUICK.slice(1), {
      cwd: CHECKOUT,
      env: { ...process.env, ASHLAR_HOME: join(file, 'home') },
    })
    expect(status).toBe(1)
    expect(err).toContain('ASHLAR_HOME')
    expect(err).not.toContain('    at ')
  })

  longOnly(test.skipIf(lacksPrograms('fusermount3', 'pgrep')))('runs without root', async () => {
    const home = makeHome()
    const device = join(home, 'fuse')
    mkdirSync(join(home, 'state'))
    await succeed('chown', [`${NOBODY}:${NOBODY}`, home, join(home, 'state')])
    await succeed('mknod', ['-m', '666', device, 'c', '10', '229'])
    const modes = join(home, 'modes.sh')
    await fs.writeFile(modes, DIRECTORY_MODES)
    // A user who may open /dev/fuse: in a mount namespace, so that nobody else gets that right.
    const script = `
mount --make-rprivate /
${DROP_INHERITED_MOUNTS}
mount --bind ${device} /dev/fuse
exec setpriv --reuid=${NOBODY} --regid=${NOBODY} --clear-groups bash -c '
  set -e
  bin/ashlar demo > ${home}/state/out 2>&1 &
  quick=$!
  for i in $(seq 300); do
    if grep -q "Ctrl-C ends it" ${home}/state/out; then break; fi
    read -t 0.1 < <(sleep 1) || true
  done
  mkdir ${home}/state/mnt/d
  echo mine > ${home}/state/mnt/d/f
  ln -s f ${home}/state/mnt/d/l
  cat ${home}/state/mnt/d/l
  stat -c %u ${home}/state/mnt/d/f
  getfattr --absolute-names -n user.trusted.gfid ${home}/state/bricks/1/d > /dev/null
  mkdir ${home}/state/local
  for place in local mnt; do
    (cd ${home}/state/$place && bash ${modes} > ${home}/state/$place.said 2>&1)
  done
  diff ${home}/state/local.said ${home}/state/mnt.said
  mkdir ${home}/state/mnt/a ${home}/state/mnt/b ${home}/state/mnt/c
  sed -n "/^  export/p; /^Mount it a second/,/^$/s/^  //p" ${home}/state/out > ${home}/state/second
  (unset ASHLAR_HOME; cd /; . ${home}/state/second)
  kill -9 $(pgrep -f "[-]-brick-name ${home}/state/bricks/2 ")
  for name in a b c; do mkdir ${home}/state/mnt/$name/new; done
  kill -INT $quick
  wait $quick
  echo ended $?
  grep -c ${home}/state/mnt /proc/self/mounts || true
'`
    const out = await succeed('unshare', ['--mount', 'bash', '-ec', script], {
      cwd: CHECKOUT,
      env: { ...process.env, ASHLAR_HOME: join(home, 'state'), HOME: home },
      timeoutMs: 120_000,
    })
    expect(out.trim().split('\n')).toEqual(['mine', String(NOBODY), 'ended 0', '0'])
    expect(processesOf(join(home, 'state'))).toEqual([])
  })
})

longOnly(describe)('npm start -- --servers 3', () => {
  test.skipIf((obstacle ?? etcdSkipReason()) !== undefined)(
    'runs a pool whose printed commands work, and finds it again',
    async () => {
      const home = makeHome()
      const pool = join(home, 'pool-of-3')
      const first = start(home, [...QUICK, '--servers', '3'])
      await started(first)
      const commands = first.output().match(/^ {2}\S.*$/gm) as string[]
      const port = /--port=\d+/.exec(first.output())?.[0] as string
      const doctor = await succeed('bash', ['-ec', `${commands[0]}\nashlar doctor ${port}`])
      expect(doctor.match(/^ok +clock /gm)).toHaveLength(2)
      expect(doctor.match(/^ok +ports /gm)).toHaveLength(2)
      expect(await succeed('bash', ['-ec', commands.join('\n')])).toContain('Quorum: yes')
      await until('the restarted server is healed', WAIT_MS, () =>
        fs
          .readFile(join(pool, 'server3/brick/meanwhile'), 'utf8')
          .then(text => text === 'written\n'),
      )
      expect(await first.end('SIGINT')).toBe(0)
      expect(processesOf(home)).toEqual([])

      const second = start(home, [...QUICK, '--servers', '3'])
      await started(second)
      expect(await fs.readFile(join(pool, 'mnt/meanwhile'), 'utf8')).toBe('written\n')
      expect(await second.end('SIGINT')).toBe(0)
    },
  )
})
