/** A client sees its own change that has outlasted a graph switch, although the new graph has cached the file. */

import { Volume } from '@ashlar/client'
import { OpenFlag } from '@ashlar/core'
import { describe, expect, it } from 'vitest'
import { Task } from '../../../kernel/task.ts'
import { withOptions } from '../../definition.ts'
import { DirectedVolume } from '../../directed.ts'
import { makePlan } from '../../plan.ts'

/** Longer than a mount's switch waits for running requests. */
const DRAINED_MS = 10_200

async function openInLibrary(client) {
  const library = new Volume({ session: client.process.session, disconnect: async () => {} })
  const file = await library.open('/f', 'r+')
  return {
    write: text => file.write(Buffer.from(text), 0, text.length, 0),
    truncate: size => file.truncate(size),
    firstByte: async () => String((await file.read(Buffer.alloc(1), 0, 1, 0)).buffer),
    size: async () => (await file.stat()).size,
    read: () => library.readFile('/f', 'utf8'),
  }
}

async function openInMount(client) {
  const task = new Task(client.mount.kernel)
  const fd = await task.open('/f', OpenFlag.RDWR)
  return {
    write: text => task.write(fd, Buffer.from(text), 0),
    truncate: size => task.truncate(fd, size),
    firstByte: async () => String(await task.read(fd, 1, 0)),
    size: async () => (await task.stat(fd)).size,
    read: async () => String(await task.read(await task.open('/f', OpenFlag.RDONLY), 100, 0)),
  }
}

/** Opens a file with the content `old`. `hold` delays a fop on the old graph. */
async function start(via, volumeOptions) {
  const plan = { ...makePlan(1, { shape: 'distribute' }), sets: 1, clients: 1, options: {} }
  const rig = await DirectedVolume.start({ ...plan, volumeOptions })
  await rig.finish(rig.client(0).volume.write('/f', 'old'))
  // With this option, no notification tells the new graph of the change.
  const client = via === 'mount' ? await rig.mount({ attributeTimeout: 1 }) : rig.client(0)
  const file = await rig.finish((via === 'mount' ? openInMount : openInLibrary)(client))
  await rig.pass(5000)
  const hold = (graph, fop) => {
    const { promise, resolve } = Promise.withResolvers<void>()
    const call = graph.top[fop]
    graph.top[fop] = (ctx, args) => promise.then(() => call(ctx, args))
    return resolve
  }
  const beginSwitch = () => {
    const options = { 'performance.open-behind': 'off' }
    rig.cluster.publish(withOptions(rig.cluster.definition, options))
    return rig.cluster.update(client)
  }
  return { rig, file, hold, beginSwitch, old: client.process.graph }
}

const CHANGES = [
  ['a longer write', 'writev', file => file.write('longer'), 'longer'],
  ['an overwrite', 'writev', file => file.write('new'), 'new'],
  ['a truncate', 'ftruncate', file => file.truncate(1), 'o'],
]

describe.each([
  ['library', {}],
  ['library', { 'features.shard': 'on', 'performance.quick-read': 'off' }],
  ['mount', {}],
  ['mount', { 'features.shard': 'on' }],
])('through the %s, with %j', (via, volumeOptions) => {
  describe.each(CHANGES)('after %s', (_, fop, change, content) => {
    async function changeLate() {
      const { rig, file, hold, beginSwitch, old } = await start(via, volumeOptions)
      const resume = hold(old, fop)
      const changing = change(file)
      await rig.pass(100)
      void beginSwitch()
      await rig.pass(via === 'mount' ? DRAINED_MS : 200)
      // The kernel would make this read wait for the change.
      if (via === 'library') expect(await rig.finish(file.read())).toBe('old')
      resume()
      await rig.finish(changing)
      return { rig, file }
    }

    it('sees the size', async () => {
      const { rig, file } = await changeLate()
      expect(await rig.finish(file.size())).toBe(content.length)
    })

    it('sees the content', async () => {
      const { rig, file } = await changeLate()
      expect(await rig.finish(file.read())).toBe(content)
    })

    it('caches no earlier size from the reply to a read', async () => {
      const { rig, file } = await changeLate()
      expect(await rig.finish(file.firstByte())).toBe(content[0])
      expect(await rig.finish(file.size())).toBe(content.length)
    })
  })
})

it("sees a write that has ended between the reopening of two of the library's files", async () => {
  const { rig, file, hold, beginSwitch, old } = await start('library', {})
  const resume = hold(old, 'writev')
  const writing = file.write('longer')
  await rig.pass(100)
  const slowFile = {
    async moveTo() {
      resume()
      await writing
    },
  }
  rig.client(0).process.session.files.add(slowFile)
  await rig.finish(beginSwitch())
  expect(await rig.finish(file.size())).toBe(6)
})

it("returns a sharded file's new size with a read", async () => {
  const options = { 'features.shard': 'on', 'performance.quick-read': 'off' }
  const { rig, file, hold, beginSwitch, old } = await start('library', options)
  const resume = hold(old, 'writev')
  const writing = file.write('longer')
  await rig.pass(100)
  void beginSwitch()
  await rig.pass(200)
  resume()
  await rig.finish(writing)
  const { ctx, files } = rig.client(0).process.session
  const read = ({ top }, fd) => top.readv(ctx, { fd, offset: 0, size: 1, flags: 0 })
  expect((await rig.finish([...files][0].use(read))).stat.size).toBe(6)
})
