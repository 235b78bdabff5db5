/** Bricks that come and go in one process. */

import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  rmSync,
  writeFileSync,
} from 'node:fs'
import { silentLog } from '@ashlar/core'
import { scratchParent, until } from '@ashlar/testkit'
import { afterEach, beforeEach, expect, it } from 'vitest'
import { processEnv } from './process-environment.ts'
import { SharedProcess } from './shared-process.ts'

let home: string
let shared: SharedProcess

beforeEach(async () => {
  home = mkdtempSync(`${scratchParent()}/ashlar-shared-`)
  shared = new SharedProcess({
    env: processEnv(silentLog),
    controlSocket: `${home}/shared.socket`,
    parse: ([path = '']) => ({
      ...{ brickName: path, port: 0, volfile: `${path}.vol`, volfileId: '', volfileServers: [] },
      ...{ controlSocket: `${path}.socket`, pidFile: `${path}.pid`, logFile: `${path}.log` },
      logLevel: 'info',
      xlatorOptions: [],
    }),
  })
  await shared.start()
})
afterEach(async () => {
  await shared.stop()
  rmSync(home, { recursive: true })
})

function attach(name: string, { create = true, bricksMax = 10 } = {}): Promise<boolean> {
  const path = `${home}/${name}`
  if (create) mkdirSync(path, { recursive: true })
  writeFileSync(
    `${path}.vol`,
    `volume posix\n type storage/posix\n option directory ${path}\nend-volume
volume server\n type protocol/server\n option transport.socket.bind-address 127.0.0.1\n subvolumes posix\nend-volume\n`,
  )
  return shared.attach({ words: [path], volume: 'gv0', bricksMax })
}

/** The files of a brick that this process has open. */
function openFiles(name: string): string[] {
  return readdirSync('/proc/self/fd')
    .flatMap(fd => (existsSync(`/proc/self/fd/${fd}`) ? readlinkSync(`/proc/self/fd/${fd}`) : []))
    .filter(path => path.startsWith(`${home}/${name}`))
}

it('stops one brick, releases its files, and serves it again', async () => {
  await attach('a')
  await attach('b')
  await shared.bricks[0]?.stop()
  await until('the pid file is gone', 5000, () => !existsSync(`${home}/a.pid`))
  expect(openFiles('a')).toEqual([])
  expect(readFileSync(`${home}/b.pid`, 'utf8')).toBe(`${process.pid}\n`)
  expect(await attach('a')).toBe(true)
})

it("writes why a brick cannot start into that brick's log, and keeps the others", async () => {
  await attach('a')
  await expect(attach('b', { create: false })).rejects.toThrow('cannot be opened')
  expect(readFileSync(`${home}/b.log`, 'utf8')).toContain('cannot be served')
  expect(readFileSync(`${home}/a.log`, 'utf8')).not.toContain('cannot be served')
  expect(openFiles('b')).toEqual([])
  expect(shared.bricks).toHaveLength(1)
})

it('declines a brick beyond the limit, and rejects one that it has', async () => {
  await attach('a')
  expect(await attach('b', { bricksMax: 1 })).toBe(false)
  await expect(attach('a')).rejects.toThrow('attached already')
  expect(existsSync(`${home}/a.socket`)).toBe(true)
})

it('exits after its last brick', async () => {
  await attach('a')
  await shared.bricks[0]?.stop()
  await shared.stopped
  expect(await attach('b')).toBe(false)
})
