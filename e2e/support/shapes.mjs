// The commonest operations on three copies, in one process with their bricks: `node shapes.mjs ROUNDS`.
import { BrickSet } from '@ashlar/testkit'
import { xlators } from '@ashlar/host'

const bricks = await BrickSet.start({ count: 3 })
const { volume } = await bricks.join(xlators.get('cluster/replicate'), {
  'granular-entry-heal': 'on',
  'quorum-type': 'auto',
})
for (let i = 0; i < Number(process.argv[2]); i++) {
  await volume.write(`/file${i}`, 'text')
  await volume.read(`/file${i}`)
  await volume.setattr(`/file${i}`, 1, { mode: 0o100600 })
  await volume.setxattr(`/file${i}`, { 'user.kind': Buffer.from('text') })
  await volume.rename(`/file${i}`, `/renamed${i}`)
  await volume.unlink(`/renamed${i}`)
  await volume.mkdir(`/directory${i}`)
  await volume.names(`/directory${i}`)
  await volume.rmdir(`/directory${i}`)
}
await bricks.stop()
process.exit()
