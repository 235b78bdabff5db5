import { Errno, failure, LIMITS, NULL_GFID, ROOT_CTX, ROOT_GFID, systemRandom } from '@ashlar/core'
import { expect, test } from 'vitest'
import { eachDifferingName } from './differing-names.ts'

type Listing = (readonly [name: string, gfid: string])[]
const PAGE = 1000
const LARGE = LIMITS.comparedNames + PAGE

const common = (count: number): Listing =>
  Array.from({ length: count }, (_, n) => [`f${n}`, `g${n}`])

function brickWith(listing: Listing) {
  const read = async (_, { offset }) => ({
    ok: true,
    entries: listing
      .slice(Number(offset), Number(offset) + PAGE)
      .map(([name, gfid]) => ({ name, stat: { gfid }, offset: offset + BigInt(PAGE) })),
  })
  return { opendir: async () => ({ ok: true }), readdir: read, readdirp: read }
}

async function compare(...children: object[]) {
  const set = {
    self: { openFd: () => ({ bind() {}, [Symbol.dispose]() {} }) },
    env: { random: systemRandom() },
    child: (index: number) => children[index],
  }
  const names: string[] = []
  const ignores = (name: string) => name === 'ignored'
  const failed = await eachDifferingName(
    {
      set,
      ctx: ROOT_CTX,
      directory: { gfid: ROOT_GFID, path: () => '/' },
      bricks: [...children.keys()],
      ignores,
    },
    async some => names.push(...some) >= 0,
  )
  return failed ?? names
}

test.each([10, LARGE])('finds each kind of difference among %i equal entries', async count => {
  const same: Listing = [...common(count), ['no gfid', NULL_GFID]]
  const names = await compare(
    brickWith([['missing', 'a'], ['replaced', 'b'], ['ignored', 'c'], ...same]),
    brickWith([...same.toReversed(), ['surplus', 'a'], ['replaced', 'd']]),
  )
  expect(names).toEqual(expect.arrayContaining(['missing', 'replaced', 'surplus', 'no gfid']))
  expect(names).not.toContain('ignored')
  expect(names.length).toBeLessThan(10)
})

test('yields each name of a large directory once for an empty brick', async () => {
  const full = brickWith(common(LARGE))
  expect((await compare(brickWith([]), full, full)).join()).toBe(
    common(LARGE)
      .map(([name]) => name)
      .join(),
  )
})

test.each(['readdirp', 'readdir'])('reports the brick whose %s fails', async fop => {
  const failing = { ...brickWith(common(LARGE)), [fop]: async () => failure(Errno.EIO) }
  expect(await compare(brickWith([]), failing)).toMatchObject({ brick: 1, errno: Errno.EIO })
})
