import { Errno, offlineNetwork, ROOT_CTX, silentLog, systemClock, systemRandom } from '@ashlar/core'
import { removeScratchBricks, ScratchBrick, settled } from '@ashlar/testkit'
import { afterAll, expect, test, vi } from 'vitest'
import { Session, Volume } from './index.ts'

afterAll(removeScratchBricks)

const env = { clock: systemClock, random: systemRandom(), log: silentLog, network: offlineNetwork }

function start() {
  const store = new ScratchBrick(env)
  const failing = new Map()
  const graph = store.graph({ failing })
  const session = new Session({ graph, env, ctx: ROOT_CTX, umask: 0o022 })
  const next = store.graph({ id: 1 })
  // As the graphs of one process do.
  Object.assign(next.info, { lostWrites: graph.info.lostWrites })
  return {
    volume: new Volume({ session, disconnect: async () => {} }),
    session,
    graph,
    next,
    failing,
  }
}

const outcome = call =>
  call.then(
    () => 'ok',
    ({ code }) => code,
  )

test('a write error from a graph switch stays until a sync has reported it', async () => {
  const { volume, session, next, failing } = start()
  const handle = await volume.open('/f', 'w')
  await handle.write('lost')
  failing.set('fsync', Errno.ENOSPC)
  await session.switchTo(next)
  expect(await outcome(handle.close())).toBe('ENOSPC')
  const later = await volume.open('/f', 'r')
  expect([await outcome(later.sync()), await outcome(later.sync())]).toEqual(['ENOSPC', 'ok'])
})

test('a write that outlasts a graph switch is synced on the old graph', async () => {
  const { volume, session, graph, next, failing } = start()
  const handle = await volume.open('/f', 'w')
  const { writev } = graph.top
  let resume
  const paused = new Promise(resolve => (resume = resolve))
  vi.spyOn(graph.top, 'writev').mockImplementation((...args) => paused.then(() => writev(...args)))
  const written = handle.write('late')
  await settled()
  const switched = session.switchTo(next)
  await settled()
  failing.set('fsync', Errno.ENOSPC)
  resume()
  await Promise.all([written, switched])
  expect(await outcome(handle.sync())).toBe('ENOSPC')
})
