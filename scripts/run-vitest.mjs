// Runs vitest on the built modules, and reads its JSON output.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'

export const ROOT = fileURLToPath(new URL('..', import.meta.url))
export const VITEST = join(ROOT, 'node_modules/.bin/vitest')

/** The terminal's signals do not reach a detached child. This process still ends by the signal. */
function forwardSignals(child) {
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) {
    const forward = () => {
      process.kill(-child.pid, signal)
      if (process.listenerCount(signal) === 0) process.kill(process.pid, signal)
    }
    process.once(signal, forward)
    child.once('close', () => process.off(signal, forward))
  }
}

/** `flag` is the one that names the JSON file. */
async function runForJson([command, ...args], flag, { env, output = 'inherit', detached = false }) {
  const directory = mkdtempSync(join(tmpdir(), 'ashlar-tests-'))
  const file = join(directory, 'results.json')
  try {
    const child = spawn(command, [...args, `${flag}=${file}`], {
      cwd: ROOT,
      env: { ...process.env, ASHLAR_COMPILED: '1', ...env },
      stdio: ['ignore', output, output],
      detached,
    })
    if (detached) forwardSignals(child)
    const [status] = await once(child, 'exit')
    const json = existsSync(file) ? JSON.parse(readFileSync(file, 'utf8')) : undefined
    return { succeeded: status === 0 && json !== undefined, json }
  } finally {
    rmSync(directory, { recursive: true, force: true })
  }
}

/** Runs a command that ends in vitest's arguments. `output` is a file descriptor. */
export async function runTests(command, options) {
  const started = process.uptime()
  const { succeeded, json } = await runForJson(
    [...command, '--reporter=json'],
    '--outputFile.json',
    options,
  )
  // Without a report, as after a failed build, the run counts as one failure.
  const crash = {
    name: command.join(' '),
    status: 'failed',
    assertionResults: [],
    startTime: 0,
    endTime: 0,
  }
  return {
    succeeded,
    report: json ?? { testResults: [crash] },
    seconds: process.uptime() - started,
  }
}

/** The tests of `files` that `npm test` runs, as `{ name, file }`. Undefined if a file does not load. */
export async function quickTestsOf(files, output) {
  const options = { env: { ASHLAR_LONG: '' }, output }
  const { succeeded, json } = await runForJson(
    // A parse of the source cannot tell the long cases from the quick ones.
    [VITEST, 'list', '--no-static-parse', ...files.map(file => resolve(ROOT, file))],
    '--json',
    options,
  )
  return succeeded ? json : undefined
}
