/** Write errors and locks across graph switches and handovers, through the kernel. */

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdtempSync, rmdirSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { Errno, offlineNetwork, silentLog, systemClock, systemRandom } from '@ashlar/core'
import { memoryGraph, MemoryStore, skipReason } from '@ashlar/testkit'
import { describe, expect, onTestFinished, test } from 'vitest'
import { FuseBridge, mountFuse } from '../index.ts'

const obstacle = existsSync('/dev/fuse') ? undefined : 'no /dev/fuse'
skipReason('graph switches of the FUSE bridge', obstacle)

/** Runs each line of its input, and prints `ok` or the errno. A child of this process could not close a file of the mount. */
const PROGRAM = `
import errno, fcntl, os, subprocess, sys
path = sys.argv[1]
for line in sys.stdin:
    try: exec(line); print('ok', flush=True)
    except OSError as error: print(errno.errorcode[error.errno], flush=True)
`

async function mounted() {
  const env = {
    clock: systemClock,
    random: systemRandom(),
    log: silentLog,
    network: offlineNetwork,
  }
  const mountpoint = mkdtempSync(join(tmpdir(), 'ashlar-switch-'))
  const store = new MemoryStore(env)
  const failing = new Map()
  const first = memoryGraph(store, { env, failing })
  /** As the graphs of one process do, it shares the record of lost writes. */
  const nextGraph = () => {
    const graph = memoryGraph(store, { env, id: 1 })
    Object.assign(graph.info, { lostWrites: first.info.lostWrites })
    return graph
  }
  const device = await mountFuse({ source: 'here:/memory', mountpoint, log: silentLog })
  const bridge = new FuseBridge({ device, graph: first, env })
  await bridge.ready
  const program = spawn('python3', ['-c', PROGRAM, join(mountpoint, 'f')], {
    stdio: ['pipe', 'pipe', 'inherit'],
  })
  const replies = createInterface({ input: program.stdout })[Symbol.asyncIterator]()
  const run = async line => {
    program.stdin.write(`${line}\n`)
    return (await replies.next()).value
  }
  /** Restores the mount's tables in a second bridge, which never serves. */
  const handOver = async () => {
    const departure = bridge.depart()
    const saved = JSON.parse(JSON.stringify(await departure.save()))
    departure.cancel()
    const graph = memoryGraph(store, { env })
    return { graph, arrival: new FuseBridge({ device, graph, env, inherits: true }).arrive(saved) }
  }
  onTestFinished(async () => {
    program.stdin.end()
    await once(program, 'exit')
    await bridge.unmount({ lazy: true })
    await bridge.closed
    rmdirSync(mountpoint)
  })
  return { store, bridge, first, failing, nextGraph, run, handOver }
}

describe.skipIf(obstacle !== undefined)('a write that has failed at a graph switch', () => {
  async function failed() {
    const mount = await mounted()
    await mount.run('fd = os.open(path, os.O_RDWR | os.O_CREAT); os.write(fd, b"lost")')
    mount.failing.set('fsync', Errno.ENOSPC)
    await mount.bridge.switchGraph(mount.nextGraph())
    return mount
  }

  test("fails the program's fsync, although a child has closed its copy of the descriptor", async () => {
    const { run } = await failed()
    await run('subprocess.run("true")')
    expect([await run('os.fsync(fd)'), await run('os.fsync(fd)')]).toEqual(['ENOSPC', 'ok'])
    expect(await run('os.close(fd)')).toBe('ok')
  })

  test('fails the close, and then the first fsync of a new descriptor', async () => {
    const { run, bridge, nextGraph } = await failed()
    await run('subprocess.run("true")')
    expect(await run('os.close(fd)')).toBe('ENOSPC')
    await bridge.switchGraph(nextGraph())
    await run('fd = os.open(path, os.O_RDONLY)')
    expect([await run('os.fsync(fd)'), await run('os.fsync(fd)')]).toEqual(['ENOSPC', 'ok'])
  })

  test('is passed on by a handover, although its file is closed', async () => {
    const { run, store, handOver } = await failed()
    await run('os.close(fd)')
    const { graph } = await handOver()
    expect(graph.info.lostWrites.isUnreported(store.root.entries.get('f').file.gfid)).toBe(true)
  })
})
