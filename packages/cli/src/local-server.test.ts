import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, expect, test } from 'vitest'
import { configure } from './glusterd-flags.ts'
import { localServer } from './local-server.ts'

const directory = mkdtempSync(join(tmpdir(), 'ashlar-local-server-'))
const volfile = join(directory, 'glusterd.vol')
afterAll(() => rmSync(directory, { recursive: true }))

function write(options: readonly string[]): void {
  const lines = options.map(option => `  option ${option}\n`).join('')
  writeFileSync(volfile, `volume management\n  type mgmt/glusterd\n${lines}end-volume\n`)
}

const MOVED = ['transport.socket.listen-port 24017', 'run-directory /r', 'logging-directory /l']

test.each([
  [[], {}],
  [MOVED, {}],
  [[...MOVED, 'glusterd-sockfile /s'], {}],
  [MOVED, { ASHLAR_PORT: '1', ASHLAR_RUNDIR: '/r2', ASHLAR_LOGDIR: '/l2' }],
  [['glusterd-sockfile /s'], { ASHLAR_API_SOCKET: '/s2' }],
])('the tools find glusterd where %j and %j put it', (options, environment) => {
  write(options)
  const { port, apiSocket, runDirectory, logDirectory } = configure(
    { volfile },
    environment,
  ).settings
  const expected = { port, apiSocket, runDirectory, logDirectory, problem: undefined }
  expect(localServer(environment, volfile)).toMatchObject(expected)
})

test.each([
  ['transport.socket.bind-address 192.0.2.1', '192.0.2.1'],
  ['transport.socket.bind-address 0.0.0.0', 'localhost'],
  ['transport.address-family inet6', '::1'],
])('with %s the host is %s', (option, host) => {
  write([option])
  expect(localServer({}, volfile).host).toBe(host)
})

test('a damaged file is named, and a missing one is not', () => {
  write(['transport.socket.listen-port'])
  expect(localServer({}, volfile)).toMatchObject({
    port: 24_007,
    problem: expect.stringContaining('volfile line 3'),
  })
  expect(localServer({}, join(directory, 'absent')).problem).toBeUndefined()
})

test('a second management volume is refused', () => {
  writeFileSync(
    volfile,
    ['a', 'b'].map(name => `volume ${name} type mgmt/glusterd end-volume\n`).join(''),
  )
  expect(() => configure({ volfile }, {})).toThrow("'a' and 'b' both have type")
})
