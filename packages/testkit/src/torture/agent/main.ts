/**
 * The agent: runs calls in a client machine, one JSON line for each request and reply. The test's own
 * process never touches a mount, so it cannot hang in one, and its history survives a power failure.
 */

import { createInterface } from 'node:readline'
import { explain } from '../broken-promise.ts'
import { CALLS, type Calls } from './calls.ts'

async function serve(line: string): Promise<object> {
  const { id, name, args } = JSON.parse(line) as { id: number; name: keyof Calls; args: unknown[] }
  try {
    return { id, result: await (CALLS[name] as (...args: unknown[]) => unknown)(...args) }
  } catch (error) {
    return { id, error: explain(error) }
  }
}

process.umask(0o022)
for await (const line of createInterface(process.stdin))
  void serve(line).then(reply => process.stdout.write(`${JSON.stringify(reply)}\n`))
// An exit would wait for the threads that are blocked on a lock.
process.kill(process.pid, 'SIGKILL')
