/** What CI simulates: `npm run simulate:ci`. Seeds run on one core, and mutants on another. */

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { fileURLToPath } from 'node:url'

/** About two minutes of each. Counts instead of times, so that a local run predicts CI's. */
const SEEDS = 120
const MUTANTS = 6

async function succeeds(program: string, ...args: string[]): Promise<boolean> {
  const flags = ['--max-semi-space-size=64', '--conditions=ashlar-simulation']
  const path = fileURLToPath(new URL(program, import.meta.url))
  const child = spawn(process.execPath, [...flags, path, ...args], { stdio: 'inherit' })
  const [status] = await once(child, 'exit')
  return status === 0
}

const results = await Promise.all([
  succeeds('main.js', '--from', 'source', '--seeds', String(SEEDS)),
  succeeds('mutants/main.js', '--share', String(MUTANTS)),
])
process.exitCode = results.every(Boolean) ? 0 : 1
