// Each implementation scrubs the bricks that the other has signed.
import { describe, expect, test, vi } from 'vitest'
import { type Kind, obstacle, Site, VOLUME } from './servers.ts'

const MOUNT = '/mnt/volume'
const FILES = 3

// GlusterFS's signer reads 128 KiB a second.
const APPEND = `for n in $(seq ${FILES}); do head -c $((n * 50000)) /dev/urandom >> f$n; done`
const ALL_SIGNED = `
for file in /data/brick?/*; do
  hex() { getfattr --absolute-names -e hex -n trusted.bit-rot.$1 $file 2>/dev/null | sed -n 's/.*=0x//p'; }
  [ "$(hex signature)" = "01$(hex version | cut -c1-16)$(sha256sum < $file | cut -c1-64)" ] || exit 1
done`
const SIGNATURES = 'getfattr -d -e hex -m bit-rot brick?/*'
// GlusterFS's signer replaces every signature when it starts, and the scrub would verify its own.
const UNDO_SIGNER = `
kill -STOP $(cat /run/gluster/bitd/bitd.pid)
setfattr --restore saved`

describe.skipIf(obstacle !== undefined)('signatures', () => {
  test('pass the scrub of the other implementation', { timeout: 500_000 }, async () => {
    await using site = await Site.start('glusterfs', 2, 'replica 2')
    const bitrot = (words: string) => site.gluster(`volume bitrot ${VOLUME} ${words}`)
    // GlusterFS's daemons miss the files and commands that arrive before they have connected.
    const repeat = (attempt: () => Promise<void>) =>
      vi.waitFor(attempt, { timeout: 120_000, interval: 1000 })
    const soon = <T>(read: () => Promise<T>) =>
      expect.poll(read, { timeout: 15_000, interval: 500 })
    const writeAndSign = async (kind: Kind) => {
      await site.mount(kind, MOUNT)
      await site.in(MOUNT, APPEND)
      await site.unmount(MOUNT)
      await repeat(async () => {
        // GlusterFS's signer can miss an option, or all events of a brick, until it is restarted.
        if (kind === 'glusterfs') await site.handOver(kind)
        await soon(() => site.in('/', `(${ALL_SIGNED}) && echo signed || true`)).toBe('signed')
      })
    }
    const scrubBy = async (kind: Kind) => {
      await site.handOver(kind)
      await repeat(async () => {
        if (kind === 'glusterfs') await site.in('/data', UNDO_SIGNER)
        await bitrot('scrub ondemand')
        await soon(() => bitrot('scrub status')).toMatch(
          new RegExp(`\\(Idle\\)[^]*Scrubbed files: ${2 * FILES}\\n`),
        )
      })
      expect(await bitrot('scrub status')).toContain('Error count: 0')
      expect(await site.in('/data', 'getfattr -d -m bad-file brick?/*')).toBe('')
    }
    for (const words of ['enable', 'signing-time 1', 'scrub-throttle aggressive'])
      await bitrot(words)
    await writeAndSign('glusterfs')
    await scrubBy('ours')
    await writeAndSign('ours')
    const signatures = await site.in('/data', `${SIGNATURES} | tee saved`)
    await scrubBy('glusterfs')
    expect(await site.in('/data', SIGNATURES)).toBe(signatures)
  })
})
