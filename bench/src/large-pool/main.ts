/**
 * `npm run bench:large-pool`: the packets and processor time that many clients, servers and bricks cost.
 * Needs root, etcd, curl and ss, but no idle machine.
 */

import { parseArgs } from 'node:util'
import { manyBricks, manyClients, manyServers } from './cases.ts'

const CASES = new Map([
  ['clients', manyClients],
  ['servers', manyServers],
  ['bricks', manyBricks],
])
const DEFAULTS = ['clients=10', 'clients=500', 'servers=12', 'bricks=480']

const { positionals } = parseArgs({ allowPositionals: true })
for (const word of positionals.length > 0 ? positionals : DEFAULTS) {
  const [, name = '', count] = /^(\w+)=([1-9]\d*)$/.exec(word) ?? []
  const measure = CASES.get(name)
  if (measure === undefined) throw new Error(`${word} is not a case like ${DEFAULTS.join(', ')}`)
  for await (const line of measure(Number(count)))
    process.stdout.write(`${count} ${name}, ${line}\n`)
}
