// Two mounts that race for the same few names, with files and directories: whoever wins, both see one tree
// afterwards, and it can be removed.
import { fileURLToPath } from 'node:url'
import { longCases, sized, succeed } from '@ashlar/testkit'
import { beforeAll, describe, expect, test } from 'vitest'
import { mountedVolume, obstacle } from '../support/mounted.ts'

const SECONDS = sized(2, 3)

describe.skipIf(obstacle !== undefined)('two mounts', () => {
  const volume = mountedVolume(2)
  let other: string
  beforeAll(async () => {
    other = (await volume.cluster.mount('gv0')).path
  })

  test.each([1, ...longCases(2, 3, 4, 5, 6)])('race for names, seed %i', async seed => {
    const script = fileURLToPath(new URL('../support/races.mjs', import.meta.url))
    const words = [script, String(seed), String(SECONDS), volume.mount.path, other]
    expect(await succeed(process.execPath, words)).toBe('')
  })
})
