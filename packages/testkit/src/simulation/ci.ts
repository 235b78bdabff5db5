/** What CI simulates: `npm run simulate:ci`. The gate's seeds run on one core, and mutants on another. */

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { fileURLToPath } from 'node:url'
import { SHORT_RUN_FLAGS } from './bundle.ts'

async function succeeds(program: string, ...args: string[]): Promise<boolean> {
  const flags = [...SHORT_RUN_FLAGS, '--conditions=ashlar-simulation']
  const path = fileURLToPath(new URL(program, import.meta.url))
  const child = spawn(process.execPath, [...flags, path, ...args], { stdio: 'inherit' })
  const [status] = await once(child, 'exit')
  return status === 0
}

const results = await Promise.all([
  succeeds('main.js', '--gate', '--jobs', '1'),
  succeeds('mutants/main.js', '--gate'),
])
process.exitCode = results.every(Boolean) ? 0 : 1
