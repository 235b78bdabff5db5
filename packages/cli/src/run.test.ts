/** What a command prints around its result, against a pretended API. */

import { once } from 'node:events'
import { createServer } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, expect, test } from 'vitest'
import { runInteractive } from './interactive.ts'
import { runLine } from './run.ts'
import type { Terminal } from './terminal.ts'

const environment = { ASHLAR_API_SOCKET: join(tmpdir(), `ashlar-run-${process.pid}.sock`) }
const reply = { events: [], cursor: '0', missed: true, warnings: ['<server2> is down'] }
const api = createServer((_, response) => response.end(JSON.stringify(reply)))
await once(api.listen(environment.ASHLAR_API_SOCKET), 'listening')
afterAll(() => api[Symbol.asyncDispose]())

/** Returns both streams, merged. */
async function merged(run: (terminal: Terminal) => Promise<number>, input: string[] = []) {
  let text = ''
  const line = (each: string) => void (text += `${each}\n`)
  const status = await run({ out: line, err: line, print: line, readLine: () => input.shift() })
  return { status, text }
}
const command = (line: string) =>
  merged(terminal => runLine(line.split(' '), terminal, environment))
const script = (flags: string[], ...lines: string[]) =>
  merged(terminal => runInteractive(terminal, environment, false, flags), lines)

const DOCUMENT = `<?xml version="1.0" encoding="UTF-8" standalone="yes"?>
<cliOutput>
  <opRet>0</opRet>
  <opErrno>0</opErrno>
  <opErrstr/>
  <events>
    <cursor>0</cursor>
  </events>
  <notices>
    <notice>Warning: &lt;server2&gt; is down</notice>
    <notice>Some events after this cursor are no longer stored.</notice>
  </notices>
</cliOutput>
`

test('with --xml, both streams together are one document, also for a command on standard input', async () => {
  expect(await command('--xml event list')).toEqual({ status: 0, text: DOCUMENT })
  expect(await script(['--xml'], 'event list')).toEqual({ status: 0, text: DOCUMENT })
})

test('without --xml, a warning precedes the output', async () => {
  expect((await command('event list')).text).toMatch(/^Warning: <server2> is down\n/)
})

test.each(['1e99', '2147484', '30d'])('--timeout=%s is refused', async seconds => {
  expect(await command(`--timeout=${seconds} event list`)).toEqual({
    status: 254,
    text: 'timeout value should be at most 2147483 seconds\n',
  })
})

test.each(['--wait=no', '--wignore=no', '--constructor'])('%s is refused', async flag => {
  expect((await command(`${flag} event list`)).text).toContain(`unrecognized option ${flag}`)
})

test('a script stops at a quote that is not closed, and names the line', async () => {
  expect(await script(['--xml'], '', 'volume set v user.a "b c', 'event list')).toEqual({
    status: 1,
    text: 'line 2: a quotation mark is not closed\n',
  })
})

test('--remote-host refuses a malformed port', async () => {
  expect((await command('--remote-host=localhost:99999 volume list')).text).toContain('HOST:PORT')
})
