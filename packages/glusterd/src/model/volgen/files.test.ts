/**
 * Volfiles and stored definitions against recordings of GlusterFS 10.3, byte for byte.
 */

import { readFileSync } from 'node:fs'
import { gunzipSync } from 'node:zlib'
import { describe, expect, it } from 'vitest'
import { infoChecksum } from '../../store/checksum.ts'
import { parseKeyFile, printKeyFile } from '../../store/key-file.ts'
import { brickFileName, brickLines, volumeFromLines, volumeLines } from '../../store/volume-file.ts'
import type { Volume } from '../volume/volume.ts'
import { brickVolfile } from './brick.ts'
import { volumeVolfiles } from './files.ts'

interface Recording {
  volume: string
  files: Record<string, string>
}

const recordings = JSON.parse(
  gunzipSync(
    readFileSync(new URL('../../../fixtures/volfiles.json.gz', import.meta.url)),
  ).toString(),
) as Record<string, Recording>

/** Not generated yet: translators under debug.* and the files of features that do not exist here. */
const NOT_YET: Readonly<Record<string, RegExp>> = {
  'replica-2-features': /./,
  'distribute-2-quota-bitrot': /\.client\./,
}

function volumeOf(recording: Recording): Volume {
  const file = (name: string): string => recording.files[name] as string
  return volumeFromLines(recording.volume, parseKeyFile(file('info')), brick =>
    parseKeyFile(file(`bricks/${brick}`)),
  )
}

/** Ashlar's addition to a brick of replica 2. GlusterFS's bricks ignore these options. */
const PAIR_OPTIONS = /^ *option (pair |partner\.).*\n/gm

it.each([
  [undefined, true],
  ['none', true],
  ['auto', false],
])('with quorum-type %s, the bricks of replica 2 are pairs: %s', (type, arePairs) => {
  const stored = volumeOf(recordings['dist-replicate-2x2'])
  const options = new Map([...stored.options, ...(type ? [['cluster.quorum-type', type]] : [])])
  const { bricks } = stored
  const place = { workDirectory: '/var/lib/glusterd', peer: bricks[0].peer }
  const added = brickVolfile({ ...stored, options }, 2, place).match(PAIR_OPTIONS) ?? []
  const expected = [
    `pair ${bricks[2].id},${bricks[3].id}`,
    `partner.remote-subvolume ${bricks[3].path}`,
  ]
  for (const option of expected) expect(added.includes(`    option ${option}\n`)).toBe(arePairs)
})

describe.each(Object.entries(recordings))('%s', (name, recording) => {
  const volume = volumeOf(recording)

  it('is stored in the same text', () => {
    expect(printKeyFile(volumeLines(volume))).toBe(recording.files['info'])
    for (const brick of volume.bricks) {
      expect(printKeyFile(brickLines(brick))).toBe(
        recording.files[`bricks/${brickFileName(brick)}`],
      )
    }
    expect(`info=${infoChecksum(recording.files['info'] as string)}\n`).toBe(
      recording.files['cksum'],
    )
  })

  const skip = NOT_YET[name]
  const recorded = Object.keys(recording.files).filter(
    file => file.endsWith('.vol') && skip?.test(file) !== true,
  )
  const place = {
    workDirectory: '/var/lib/glusterd',
    peer: volume.bricks[0]?.peer as string,
  }
  it.runIf(recorded.length > 0)('has the same volfiles', () => {
    const ours = volumeVolfiles(volume, place)
    for (const file of recorded) {
      const text = ours.get(file)?.().replace(PAIR_OPTIONS, '')
      expect(`${file}\n${text}`).toBe(`${file}\n${recording.files[file]}`)
    }
    expect([...ours.keys()].sort()).toEqual(recorded.sort())
  })
})

it.each(['rdma', 'tcp,rdma'] as const)(
  'a volume with transport %s has the volfiles of TCP',
  transport => {
    const volume = volumeOf(Object.values(recordings)[0] as Recording)
    const place = { workDirectory: '/var/lib/glusterd', peer: volume.bricks[0]?.peer as string }
    const textsOf = each =>
      [...volumeVolfiles(each, place)].map(([file, render]) => [file, render()])
    expect(textsOf({ ...volume, transport })).toEqual(textsOf(volume))
  },
)
