/**
 * `npm run bench:round-trips`: the round trips that ordinary commands wait for at a kernel mount,
 * and the messages that they cause. Needs root, but no idle machine.
 */

import { parseArgs } from 'node:util'
import {
  Cluster,
  COUNTED_COMMANDS,
  countCommands,
  CountedMounts,
  directoriesOf,
  type Traffic,
} from '@ashlar/testkit'
import { ArgumentError, countOf, isUsageError } from './arguments.ts'
import { columns, say } from './report.ts'
import { volumeSettings, volumeShape } from './target.ts'

const USAGE = `Usage: npm run bench:round-trips -- [OPTIONS] [SCRIPT...]

Counts untar, cold ls -lR, cold grep -r, reading files again and rm -rf. Given scripts of bash,
counts those instead, each at the root of a new mount of the same volume.

  --files N            [200]
  --directories N      directories that contain the files [10]
  --volume SHAPE       such as 'distribute 2' or 'disperse 6 redundancy 2' [replica 3]
  --set KEY=VALUE,...  options of the volume
`

const OPTIONS = {
  files: { type: 'string', default: '200' },
  directories: { type: 'string', default: '10' },
  volume: { type: 'string', default: 'replica 3' },
  set: { type: 'string' },
  help: { type: 'boolean' },
} as const

async function main(): Promise<void> {
  const { values: flags, positionals } = parseArgs({ options: OPTIONS, allowPositionals: true })
  if (flags.help === true) return say(USAGE)
  const tree = { files: countOf(flags, 'files'), leaves: countOf(flags, 'directories') }
  if (tree.files === 0 || tree.leaves === 0)
    throw new ArgumentError('--files and --directories must be at least 1')
  const { words, bricks } = volumeShape(flags.volume)
  const settings = volumeSettings(flags.set)
  await using cluster = await Cluster.start()
  await cluster.volume('gv0', bricks, {}, words)
  if (settings.length > 0) await cluster.command('volume', 'set', 'gv0', ...settings)
  const volume = { cluster, name: 'gv0', bricks }

  if (positionals.length > 0) {
    await using mounts = await CountedMounts.open(volume)
    for (const script of positionals) {
      const mount = await mounts.mount()
      sayTraffic(script, await mounts.count(mount, script))
      await mount.unmount()
    }
    return
  }
  const counts = await countCommands(volume, tree)
  for (const command of COUNTED_COMMANDS) sayTraffic(command, counts[command])
  const directories = directoriesOf(tree)
  const lines = COUNTED_COMMANDS.map(command => {
    const { roundTrips } = counts[command]
    const shares = [tree.files, directories].map(count => (roundTrips / count).toFixed(2))
    return [command, String(roundTrips), ...shares]
  })
  const title = `${tree.files} files, ${directories} directories`
  say(columns([[title, 'round trips', 'per file', 'per directory'], ...lines]))
}

function sayTraffic(command: string, { roundTrips, messages }: Traffic): void {
  say(`${command}: ${roundTrips} round trips; messages to all bricks:`)
  for (const [name, count] of [...messages].sort((one, other) => other[1] - one[1]))
    say(`${String(count).padStart(8)}  ${name}`)
  say('')
}

try {
  await main()
} catch (error) {
  if (!isUsageError(error)) throw error
  process.stderr.write(`bench: ${error.message}\n\n${USAGE}`)
  process.exitCode = 2
}
