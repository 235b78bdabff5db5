/**
 * The shared holder: one process with a Holder for each mount in the socket directory. It starts no
 * worker itself, but calls a launcher, which may be in another container and of a later release.
 */

import { delay, type Env } from '@ashlar/core'
import type { Settled } from '../daemonize.ts'
import { Holder } from './holder.ts'
import type { Launch, Launched } from './launch.ts'
import type { Calls } from './protocol.ts'
import { connectTo, listenOn, namesIn, socketDirectory } from './sockets.ts'

/** Between two looks for new mounts, or for a launcher. */
const POLL_MS = 200
/** Of one mount, within ten minutes. */
const RESTARTS_MAX = 10

type LaunchRequest = Calls['launch'][0]

/** Only one process may run it for a directory. Its exit leaves the workers serving. */
export async function holdMounts(env: Env): Promise<never> {
  const held = new Set<string>()
  for (;;) {
    for (const name of namesIn(socketDirectory())) {
      const device = /^(\d+:\d+)\.\d+$/.exec(name)?.[1]
      if (device === undefined || held.has(device)) continue
      held.add(device)
      void hold(env, device).finally(() => held.delete(device))
    }
    await delay(env.clock, POLL_MS)
  }
}

/**
 * Makes this process the launcher, until the returned function is called. A holder repeats a call whose
 * launcher has died, so `launch` must first end a successor that is left from an earlier call.
 */
export function serveLaunches(
  launch: (request: LaunchRequest) => Promise<void>,
): Promise<() => void> {
  return listenOn(launcherSocket(), channel => {
    void channel.serve({
      launch: request => launch(request).then(() => true),
      descriptor: name => {
        throw new Error(`a launcher has no ${name}`)
      },
    })
  })
}

async function hold(env: Env, device: string): Promise<void> {
  let mountpoint = ''
  const launch: Launch = (_program, socket = '') => launchRemotely(env, { mountpoint, socket })
  const holder = new Holder(
    env,
    { launch, program: ['', ''], socketDirectory: socketDirectory(), recover: true },
    RESTARTS_MAX,
  )
  try {
    const first = await holder.adopt(device, ({ recovery }) => recovery !== 'off')
    if (first === undefined) return
    mountpoint = first.mountpoint
    env.log.info('holding a mount', { mountpoint })
    const status = await holder.run(first)
    env.log.info('a mount has ended', { mountpoint, givenUp: status !== 0 })
  } catch (error) {
    env.log.warning('a mount cannot be held', { device, reason: (error as Error).message })
  } finally {
    holder.release()
  }
}

/** Waits for a launcher. `kill` ends only the wait: a successor has its own time limit. */
function launchRemotely({ clock }: Env, request: LaunchRequest): Launched {
  const killed = new AbortController()
  const call = async (): Promise<Settled> => {
    for (;;) {
      using channel = await connectTo(launcherSocket())
      if (killed.signal.aborted) throw new Error('no launcher is running')
      if (channel !== undefined) {
        killed.signal.addEventListener('abort', () => channel.close())
        await channel.call('launch', request)
        return { status: 0, signal: null }
      }
      await delay(clock, POLL_MS)
    }
  }
  return {
    child: { kill: () => killed.abort() },
    settled: call().catch((error: Error) => ({ status: null, signal: null, error })),
  }
}

function launcherSocket(): string {
  return `${socketDirectory()}/launcher.socket`
}
