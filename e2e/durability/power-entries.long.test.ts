/** Commands and entry fops that span servers, followed by a power failure. */

import { diskPoolSkipReason, sampled, TestPool, until, WAIT_MS } from '@ashlar/testkit'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'

const TEST_MS = 300_000
const EACH = 'cd /mnt; for i in $(seq 12); do'

describe
  .skipIf(diskPoolSkipReason() !== undefined)
  .each(sampled(['ext4'], ['xfs', 'ext4'] as const))('on %s', { timeout: TEST_MS }, fileSystem => {
  let pool: TestPool
  const gluster = (words: string) => pool.server(1).gluster(`volume ${words}`)
  const online = (volume: string) =>
    until('all bricks', WAIT_MS, async () => !(await pool.server(1).online(volume)).includes(false))

  beforeAll(async () => {
    pool = await TestPool.create({ fileSystem })
    await pool.form(3)
    await pool.server(1).settled(3, 3)
  }, TEST_MS)
  afterAll(() => pool[Symbol.asyncDispose](), TEST_MS)

  /** Server 2, by default with the first brick, loses power after `change`. Returns what `check` prints then. */
  async function afterPowerFailure(
    name: string,
    type: { shape?: string; order?: string; options?: string },
    scripts: Record<'fill' | 'change' | 'check', string>,
  ): Promise<string> {
    const { shape = '', order = '2,1,3' } = type
    await gluster(`create ${name} ${shape} server{${order}}:/data/${name} force`)
    if (type.options !== undefined) await gluster(`set ${name} ${type.options}`)
    await gluster(`start ${name}`)
    const client = await pool.client(name)
    await client.sh(scripts.fill)
    for (const number of [1, 2, 3]) await pool.server(number).flush()
    await client.sh(scripts.change)
    await pool.pullPlug(pool.server(2), client)
    await pool.server(2).boot()
    await online(name)
    const printed = await (await pool.client(name)).sh(scripts.check)
    await gluster(`stop ${name}`)
    return printed
  }

  it('the bricks of create and add-brick return after a blackout', async () => {
    await gluster('create new server{1,2}:/data/new force')
    await gluster('start new')
    await gluster('add-brick new server3:/data/new force')
    await pool.blackout()
    await online('new')
    expect(await pool.server(3).online('new')).toEqual([true, true, true])
    await until('a quorum', WAIT_MS, () => gluster('stop new'))
  })

  it.each([
    ['plain', '100', {}],
    ['sharded', '5M', { options: 'features.shard on features.shard-block-size 4MB' }],
    ['striped', '400K', { shape: 'stripe 3' }],
  ])('a replaced file is old or new, and listed once: %s', async (name, size, type) => {
    const data = (word: string) => `<(yes ${word} | head -c ${size})`
    const wrong = await afterPowerFailure(name, type, {
      fill: `${EACH} cat ${data('old')} > f$i; cat ${data('new')} > tmp$i; done`,
      change: `${EACH} mv tmp$i f$i; done`,
      check: `${EACH} cmp -s f$i ${data('old')} || cmp -s f$i ${data('new')} || echo f$i; done
        ls | uniq -d; find . -type f -links +1`,
    })
    expect(wrong).toBe('')
  })

  it('a new striped file has all its pieces', async () => {
    const wrong = await afterPowerFailure(
      'created',
      { shape: 'stripe 3', order: '1,2,3' },
      {
        fill: 'true',
        change: `${EACH} touch f$i; done`,
        check: `${EACH} cat f$i || echo f$i; done`,
      },
    )
    expect(wrong).toBe('')
  })

  it('a deleted striped file is gone or whole', async () => {
    const data = '<(yes | head -c 400K)'
    const wrong = await afterPowerFailure(
      'deleted',
      { shape: 'stripe 3' },
      {
        fill: `${EACH} cat ${data} > f$i; done`,
        change: `${EACH} rm f$i; done`,
        check: `cd /mnt; for name in $(ls); do cmp -s $name ${data} || echo $name; done`,
      },
    )
    expect(wrong).toBe('')
  })

  it('a renamed file or directory has exactly one of its names', async () => {
    const found = await afterPowerFailure(
      'moved',
      {},
      {
        fill: `${EACH} mkdir d$i; printf d > d$i/in; printf f > f$i; done`,
        change: `${EACH} mv d$i dir$i; mv f$i file$i; done`,
        check: `${EACH} cat d$i/in dir$i/in f$i file$i 2>/dev/null || true; done`,
      },
    )
    expect(found).toBe('df'.repeat(12))
  })

  it('a truncated sharded file does not get its old blocks back', async () => {
    const options = 'features.shard on features.shard-block-size 4MB'
    const wrong = await afterPowerFailure(
      'cut',
      { options },
      {
        fill: `${EACH} echo old | dd of=f$i bs=4M seek=1 status=none; done`,
        change: `${EACH} truncate -s 0 f$i; done`,
        check: `${EACH} find f$i -size +0; truncate -s 5M f$i; tr -d '\\0' < f$i; done`,
      },
    )
    expect(wrong).toBe('')
  })
})
