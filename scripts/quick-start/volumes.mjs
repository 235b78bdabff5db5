// The volumes of the quick start: its own one, and those that its user has made beside it.
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { Problem, run } from './programs.mjs'

export const VOLUME = 'gv0'

/** Starts the volume, after making it when there is none, and those that the last end has stopped. */
export async function openVolumes(home, host, say) {
  if ((await volumesOf(home)).some(({ name }) => name === VOLUME)) {
    say(`Volume ${VOLUME} is here from an earlier start.`)
  } else {
    for (const brick of home.bricks) mkdirSync(brick, { recursive: true })
    const bricks = home.bricks.map(brick => `${host}:${brick}`)
    const { name, shape } = home.type
    await volume(home, 'create', VOLUME, ...shape, ...bricks, 'force')
    say(`Volume ${VOLUME} is ${name}, on the bricks ${home.bricks.join(', ')}`)
  }
  const wanted = new Set([VOLUME, ...stoppedByUs(home)])
  for (const { name, status } of await volumesOf(home)) {
    if (!wanted.has(name) || status === 'started') continue
    try {
      await volume(home, 'start', name)
    } catch (error) {
      if (name === VOLUME) throw error
      say(`Volume ${name} does not start again. ${error.message}`)
    }
  }
  rmSync(home.stoppedFile, { force: true })
}

/** Stops every volume. Which ones is noted first: what the user has stopped himself stays so. */
export async function closeVolumes(home) {
  const started = (await volumesOf(home)).filter(({ status }) => status === 'started')
  const names = started.map(({ name }) => name)
  // A start that failed has not come to all of those that it was to start.
  const noted = new Set([...stoppedByUs(home), ...names])
  writeFileSync(home.stoppedFile, [...noted, ''].join('\n'))
  const complaints = []
  for (const name of names)
    await volume(home, 'stop', name).catch(error => complaints.push(error.message))
  if (complaints.length > 0) throw new Problem(complaints.join('\n'))
}

function stoppedByUs(home) {
  try {
    return readFileSync(home.stoppedFile, 'utf8').split('\n')
  } catch {
    return []
  }
}

async function volumesOf(home) {
  return JSON.parse(await run(home, 'gluster', ['volume', 'info', '--json'])).volumes
}

function volume(home, ...words) {
  return run(home, 'gluster', ['--mode=script', 'volume', ...words])
}
