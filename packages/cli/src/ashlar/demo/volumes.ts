/** The demo's volume, and the volumes that the user has created next to it. */

import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import type { VolumeView } from '@ashlar/contract'
import type { Home, ServerPaths } from './home.ts'
import { DemoError, type Print, run } from './programs.ts'

export const VOLUME = 'gv0'

/** Creates the volume if needed. Starts it and the volumes that the last teardown stopped. */
export async function openVolumes(home: Home, host: string, print: Print): Promise<void> {
  if ((await volumesOf(home)).some(({ name }) => name === VOLUME)) {
    print(`Volume ${VOLUME} is here from an earlier start.`)
  } else {
    for (const brick of home.bricks) mkdirSync(brick, { recursive: true })
    const bricks = home.bricks.map(brick => `${host}:${brick}`)
    const { name, topology } = home.type
    await volume(home, 'create', VOLUME, ...topology, ...bricks, 'force')
    print(`Volume ${VOLUME} is ${name}, on the bricks ${home.bricks.join(', ')}`)
  }
  const wanted = new Set([VOLUME, ...stoppedByDemo(home)])
  for (const { name, status } of await volumesOf(home)) {
    if (!wanted.has(name) || status === 'started') continue
    try {
      await volume(home, 'start', name)
    } catch (error) {
      if (name === VOLUME) throw error
      print(`Volume ${name} does not start again. ${(error as Error).message}`)
    }
  }
  rmSync(home.stoppedFile, { force: true })
}

/** Records the started volumes and stops them. A volume that the user stopped stays stopped. */
export async function closeVolumes(home: Home): Promise<void> {
  const started = (await volumesOf(home)).filter(({ status }) => status === 'started')
  const names = started.map(({ name }) => name)
  // After a failed start, the previous record still names volumes to be started.
  const recorded = new Set([...stoppedByDemo(home), ...names])
  writeFileSync(home.stoppedFile, [...recorded, ''].join('\n'))
  const complaints: string[] = []
  for (const name of names)
    await volume(home, 'stop', name).catch((error: Error) => complaints.push(error.message))
  if (complaints.length > 0) throw new DemoError(complaints.join('\n'))
}

function stoppedByDemo(home: Home): string[] {
  try {
    return readFileSync(home.stoppedFile, 'utf8').split('\n')
  } catch {
    return []
  }
}

export async function volumesOf(server: ServerPaths): Promise<VolumeView[]> {
  const output = await run(server, 'gluster', ['volume', 'info', '--json'])
  return (JSON.parse(output) as { volumes: VolumeView[] }).volumes
}

function volume(home: Home, ...args: readonly string[]): Promise<string> {
  return run(home, 'gluster', ['--mode=script', 'volume', ...args])
}
