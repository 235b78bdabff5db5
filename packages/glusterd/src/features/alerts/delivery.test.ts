/** Alerts on their way from the journal to mock receivers and to scripts. Only the test advances the time. */

import { once } from 'node:events'
import {
  mkdirSync,
  mkdtempSync,
  readFileSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { createServer as createHttpServer } from 'node:http'
import { type AddressInfo, createServer, type Server } from 'node:net'
import { tmpdir } from 'node:os'
import { createInterface } from 'node:readline'
import { text } from 'node:stream/consumers'
import { alertSettings } from '@ashlar/contract'
import { type Env, silentLog, systemClock } from '@ashlar/core'
import { until, WAIT_MS } from '@ashlar/testkit'
import { beforeEach, expect, onTestFinished, test } from 'vitest'
import { Hooks, PROBLEM_HOOKS } from '../../system/hooks.ts'
import { commandLineOf } from '../../system/launcher.ts'
import { Journal } from '../events/journal.ts'
import { clearedEvent, openAlerts, raisedEvent, causesOf } from './alert.ts'
import { Courier, pendingEvents } from './courier.ts'
import { Ledger } from './ledger.ts'
import { ProblemHooks } from './problem-hooks.ts'

const POLL_MS = 2_000
const [SELF, PEER] = ['a', 'b'].map(digit => ({
  serverId: `${digit.repeat(8)}-0000-4000-8000-000000000000`,
}))
let directory: string
let journal: Journal
let now: number
/** The time limits that are running. */
let limits: Set<number>
let polls: number
const clock = {
  ...systemClock,
  monotonic: () => now,
  after(ms: number, action: () => void) {
    const timer = systemClock.after(ms === POLL_MS ? 10 : ms, action)
    limits.add(ms)
    return {
      cancel() {
        limits.delete(ms)
        timer.cancel()
      },
    }
  },
}
const env = { clock, log: silentLog } as Env
const eventually = (condition: () => boolean) => until(String(condition), WAIT_MS, condition)

beforeEach(() => {
  ;[now, polls, limits] = [0, 0, new Set()]
  directory = mkdtempSync(`${tmpdir()}/ashlar-delivery-`)
  journal = new Journal(env, SELF!, `${directory}/journal`)
  onTestFinished(() => rmSync(directory, { recursive: true }))
})

function raise(name: string, into = journal, hasMajority = true) {
  const [group] = causesOf([
    { code: 'BRICK_DOWN', severity: 'critical', reason: name, remedy: 'start', volume: name },
  ]).values()
  into.record([raisedEvent(group!, hasMajority)])
}
const clearAll = (into: Journal) =>
  into.record([...openAlerts(into.filter(() => true)).values()].map(clearedEvent))

async function portOf(server: Server) {
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => void server.close())
  return (server.address() as AddressInfo).port
}

function startCourier(settings: object) {
  const destination = {
    id: 'd',
    created: new Date(0).toISOString(),
    settings: alertSettings.parse(settings),
  }
  const common = { env, journal, hasMajority: () => true, serverName: 'server1' }
  const ledger = new Ledger({ ...common, destinations: [destination] }, `${directory}/ledger`)
  const deps = { ...common, ledger, leads: () => ++polls > 0, exchange: async () => {} }
  const courier = new Courier(deps, destination)
  onTestFinished(() => courier.stop())
  const state = () => [pendingEvents(deps, destination).length, ledger.lastAttempt('d')?.failure]
  return { courier, state }
}

/** Lets the courier finish its attempt, and look for work again. */
async function idle() {
  const before = polls
  await eventually(() => polls > before + 3)
}

async function mailServer(...to: string[]) {
  const seen = {
    lines: [] as string[],
    mails: [] as string[],
    limits: [] as number[],
    defers: true,
  }
  const port = await portOf(
    createServer(socket => {
      const reply = (text: string) => void socket.write(`${text}\r\n`)
      const accepted: string[] = []
      let subject: string | undefined
      reply('220 mock')
      createInterface(socket)
        .on('error', () => {})
        .on('line', line => {
          seen.lines.push(line)
          const recipient = /^RCPT TO:<(\w+)/.exec(line)?.[1]
          if (line === '.') {
            seen.mails.push(`${accepted.join()} ${subject}`)
            seen.limits = [...limits]
            subject = undefined
          } else if (subject !== undefined)
            return void (subject ||= /^Subject.* (\w+)$/.exec(line)?.[1] ?? '')
          if (recipient === 'grey' && seen.defers) return reply('450 later')
          if (recipient !== undefined) accepted.push(recipient)
          if (line === 'DATA') subject = ''
          reply(line === 'DATA' ? '354 go on' : '250 ok')
        })
    }),
  )
  return { seen, settings: { kind: 'mail', host: '127.0.0.1', port, security: 'none', to } }
}

test('a deferred recipient gets its alerts later, also after a restart; the others get them at once', async () => {
  const { seen, settings } = await mailServer('ops@example.com', 'grey@example.com')
  for (const name of ['first', 'second']) raise(name)
  const before = startCourier(settings)
  await idle()
  expect(seen.mails).toEqual(['ops first', 'ops second'])
  expect(before.state()).toEqual([2, 'the server has deferred grey@example.com: 450 later'])
  await before.courier.stop()
  const after = startCourier(settings)
  await idle()
  seen.defers = false
  now += 300_000
  await idle()
  expect(seen.mails.slice(2)).toEqual(['grey first', 'grey second'])
  expect(after.state()).toEqual([0, null])
})

test('a session greets by name, allows 10 minutes for the confirmation, and ends with QUIT', async () => {
  const { seen, settings } = await mailServer('ops@example.com')
  raise('first')
  startCourier({ ...settings, helo: 'storage.example.com' })
  await eventually(() => seen.lines.at(-1) === 'QUIT')
  expect(seen.lines[0]).toBe('EHLO storage.example.com')
  expect(seen.limits.filter(ms => ms > POLL_MS)).toEqual([600_000])
})

test('a chat gets no retry before its Retry-After', async () => {
  const times: number[] = []
  const port = await portOf(
    createHttpServer((_, reply) =>
      reply.writeHead(times.push(now) > 1 ? 200 : 429, { 'retry-after': 60 }).end(),
    ),
  )
  raise('first')
  startCourier({ kind: 'slack', url: `http://127.0.0.1:${port}/` })
  for (now of [0, 59_000, 60_000]) await idle()
  expect(times).toEqual([0, 60_000])
})

/** A chat that replies 400 where `refuses` says so, and lists the first lines of the others. */
async function startChat(refuses: (body: string) => boolean) {
  const seen = { refused: 0, posted: [] as string[] }
  const port = await portOf(
    createHttpServer((request, reply) => {
      void text(request).then(body => {
        if (refuses(body)) seen.refused += 1
        else seen.posted.push(body.split('\n')[0]!)
        reply.writeHead(refuses(body) ? 400 : 200).end()
      })
    }),
  )
  const { state } = startCourier({ kind: 'ntfy', url: `http://127.0.0.1:${port}/topic` })
  const retryUntil = (condition: () => boolean) =>
    eventually(() => {
      now += 300_000
      return condition()
    })
  return { seen, state, retryUntil }
}

test('a chat that replies 400 to everything gets its alerts when it works again', async () => {
  let isDown = true
  for (const name of ['first', 'second']) raise(name)
  const { seen, state, retryUntil } = await startChat(() => isDown)
  await retryUntil(() => seen.refused > 8)
  await idle()
  expect(state()).toEqual([2, 'HTTP status 400'])
  isDown = false
  await retryUntil(() => seen.posted.length === 2)
  expect(seen.posted).toEqual(['Critical: first', 'Critical: second'])
})

test('an alert that a working chat refuses is replaced by a notice, and blocks no other', async () => {
  for (const name of ['first', 'second']) raise(name)
  const { seen, retryUntil } = await startChat(body => body.includes('first'))
  await retryUntil(() => seen.posted.length === 2)
  expect(seen.posted).toEqual(['Critical: This chat has refused an alert.', 'Critical: second'])
})

test('scripts get the beginning and the end of each current problem, and names stay text', async () => {
  const log = () => readFileSync(`${directory}/log`, { flag: 'a+', encoding: 'utf8' }).split('\n')
  for (const hook of PROBLEM_HOOKS) {
    const scripts = `${directory}/hooks/1/${hook}/post`
    mkdirSync(scripts, { recursive: true })
    writeFileSync(`${scripts}/S10broken`, '')
    symlinkSync('S15loop', `${scripts}/S15loop`)
    const script = `#!/bin/sh\n{ printf '%s|' ${hook} "$@"; echo; cat; } >>"$GLUSTERD_WORKDIR/log"`
    writeFileSync(`${scripts}/S20log`, script, { mode: 0o755 })
  }
  raise('before the start')
  const hooks = new ProblemHooks({
    ...{ env, journal, state: SELF!, hasMajority: () => true },
    hooks: new Hooks({ workDirectory: directory, runDirectory: directory }, env),
    file: `${directory}/hooks.json`,
    subjectOf: ({ event }) => ({ brick: `of ${event}` }),
  })
  hooks.start()
  onTestFinished(() => hooks.stop())
  const peer = new Journal(env, PEER!, `${directory}/peer`)
  const name = '$(exit 1) "a" b'
  raise('over', peer)
  clearAll(peer)
  raise('seen while cut off', peer, false)
  raise(name, peer)
  journal.add(peer.filter(() => true))
  await eventually(() => log().length > 2)
  clearAll(peer)
  journal.add(peer.filter(() => true))
  await eventually(() => log().length > 4)
  const words = `|--volname=${name}|--code=BRICK_DOWN|--severity=critical|--originator=no|`
  const problem = { reason: name, volume: name, brick: 'of PROBLEM_RAISED' }
  expect(log().map((line, n) => (n % 2 === 0 ? line : JSON.parse(line)))).toMatchObject([
    `problem-raised${words}`,
    { ...problem, remedy: 'start' },
    `problem-cleared${words}`,
    problem,
    '',
  ])
})

const logged = () => readFileSync(`${directory}/log`, { flag: 'a+', encoding: 'utf8' })

/** Hooks that run a shell command in `directory` for each beginning and end of a problem. */
function hooksWith(command: string, ownEnv = env) {
  for (const hook of PROBLEM_HOOKS) {
    const scripts = `${directory}/hooks/1/${hook}/post`
    mkdirSync(scripts, { recursive: true })
    const script = `#!/bin/sh\ncd "$GLUSTERD_WORKDIR" || exit 1\nhook=${hook}\n${command}`
    writeFileSync(`${scripts}/S10test`, script, { mode: 0o755 })
  }
  return new Hooks({ workDirectory: directory, runDirectory: directory }, ownEnv)
}

test('the time limit of a script also ends its children', async () => {
  let expire = () => {}
  const after = (_ms: number, action: () => void) => ((expire = action), { cancel() {} })
  const hooks = hooksWith('sleep 300 & echo $! >log; wait', { ...env, clock: { ...clock, after } })
  const ended = hooks.problem('problem-raised', [], '', () => true)
  const childRuns = () => commandLineOf(Number(logged()))?.[0] === 'sleep'
  await eventually(childRuns)
  expire()
  await ended
  await expect.poll(childRuns).toBe(false)
})

test('after a restart, scripts get the alerts that they have missed, unless those are over', async () => {
  const start = () => {
    const hooks = new ProblemHooks({
      ...{ env, journal, state: SELF!, hasMajority: () => true, subjectOf: () => ({}) },
      hooks: hooksWith('cp hooks.json crashed.json; echo $hook $1 >>log'),
      file: `${directory}/hooks.json`,
    })
    hooks.start()
    onTestFinished(() => hooks.stop())
    return hooks
  }
  const first = start()
  raise('handled')
  await eventually(() => logged() !== '')
  await first.stop()
  // As if glusterd had died while the script ran.
  renameSync(`${directory}/crashed.json`, `${directory}/hooks.json`)
  raise('over')
  clearAll(journal)
  raise('missed')
  start()
  await expect
    .poll(() => logged().trim().split('\n'))
    .toEqual([
      'problem-raised --volname=handled',
      'problem-cleared --volname=handled',
      'problem-raised --volname=missed',
    ])
})
