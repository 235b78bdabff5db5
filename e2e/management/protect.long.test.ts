// `volume protection` and `volume protect`, by command and in Chromium. The tests build on each other.
import * as fs from 'node:fs/promises'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import type { VolumeProtection } from '@ashlar/contract'
import {
  ApiPool,
  type LoopDisk,
  loopDisk,
  programObstacle,
  signal,
  skipReason,
  until,
  WAIT_MS,
} from '@ashlar/testkit'
import type { Browser, Page } from 'playwright-core'
import { afterAll, afterEach, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { accessibilityFindings, launchChromium, openPage } from '../support/browser.ts'
import { obstacle } from '../support/mounted.ts'

const skipped = skipReason(
  'protection',
  obstacle ?? programObstacle('chromium', 'etcd', 'mkfs.xfs', 'mkfs.ext4'),
)

describe.skipIf(skipped !== undefined)('protection', { timeout: 240_000 }, () => {
  let pool: ApiPool
  let browser: Browser
  let page: Page
  let xfs: LoopDisk
  let ext4: LoopDisk
  const incidents: string[] = []

  const gluster = (line: string) => pool.first.command(...line.split(' '))
  const button = (name: string) => page.getByRole('button', { name, exact: true })
  const visit = (path: string) => page.goto(`${pool.url}/#${path}`)
  const protection = async (volume: string): Promise<VolumeProtection> =>
    (await pool.call<VolumeProtection[]>('GET', `/v1/protection?volume=${volume}`))[0]
  const item = async (volume: string, topic: string) =>
    (await protection(volume)).items.find(each => each.topic === topic)

  beforeAll(async () => {
    xfs = loopDisk('xfs', 2 ** 31)
    ext4 = loopDisk('ext4', 2 ** 28)
    browser = await launchChromium()
    pool = await ApiPool.start(3)
    for (const { host } of pool.servers) {
      await fs.mkdir(`${xfs.path}/${host}`)
      await gluster(`storage add ${host}:${xfs.path}/${host}`)
    }
    await gluster(`volume create bare ${pool.first.host}:${ext4.path}/bare force`)
    page = await openPage(browser, pool.url, incidents)
    page.setDefaultTimeout(WAIT_MS)
    await page.getByLabel('Token').and(page.locator('input')).fill(pool.tokens.admin)
    await page.keyboard.press('Enter')
  }, 240_000)
  afterEach(() => expect(incidents.splice(0)).toEqual([]))
  afterAll(async () => {
    await browser?.close()
    await pool?.[Symbol.asyncDispose]()
    xfs?.remove()
    ext4?.remove()
  }, 120_000)

  test('a bare volume is healthy, and has a command for each gap', async () => {
    await expect(gluster('volume protect bare')).rejects.toThrow('not started')
    await expect(gluster('volume protection absent')).rejects.toThrow('does not exist')
    await gluster('volume start bare')
    const text = await gluster('volume protection')
    expect(text).toContain('Volume bare: not protected, 6 gaps')
    expect(text).toContain('Any host can mount it')
    expect(text.match(/Run: gluster /g)).toHaveLength(6)
    expect(await gluster('volume protection bare --xml')).toContain('<level>unprotected</level>')
    expect(await gluster('volume protection bare --json')).toContain('"level":"unprotected"')
    expect(await pool.call('GET', '/v1/inventory/volumes/bare')).toMatchObject({
      health: { state: 'ok' },
    })
    const reader = { token: pool.tokens.readOnly }
    expect((await pool.request('GET', '/v1/protection', reader)).status).toBe(200)
    expect((await pool.request('POST', '/v1/volumes/bare/protect', reader)).status).toBe(403)
  })

  test('the wizard creates a protected volume, and the console tells it from the bare one', async () => {
    await page.getByRole('link', { name: '1 volume lacks protection' }).click()
    await page.getByRole('link', { name: 'Create volume' }).click()
    await button('Next').click()
    await page.getByRole('textbox', { name: 'Name' }).fill('safe')
    await page.getByLabel('Usable size').fill('0.1')
    await button('Next').click()
    await button('Create volume').click()
    const panel = page.getByRole('region', { name: 'Protection' })
    await panel.getByText('Protected', { exact: true }).waitFor()
    await panel.getByText('1 disk or 1 server can fail now.').waitFor()
    expect(await accessibilityFindings(page)).toEqual([])
    await visit('/volumes')
    await page.getByRole('row', { name: /^safe Healthy Protected/ }).waitFor()
    await page.getByRole('row', { name: /^bare Healthy Not protected/ }).waitFor()
    const mount = await pool.first.mount('safe')
    await until(
      '.snaps has the snapshot',
      WAIT_MS,
      async () => (await fs.readdir(`${mount.path}/.snaps`)).length > 0,
    )
    await mount.unmount()
  })

  test('a dry run and a refused `secure` change nothing', async () => {
    const before = await gluster('volume info bare')
    const mount = await pool.first.mount('bare')
    expect(await gluster('volume protect bare dry-run')).toMatch(/^Change: +Sign.*\n +Cost: /)
    await expect(gluster('volume protect bare secure')).rejects.toThrow('would be cut off')
    await mount.unmount()
    expect(await gluster('volume info bare')).toBe(before)
  })

  test('on ext4 the dialog leaves out snapshots, and a scrub is dated', async () => {
    await visit('/volumes/bare')
    await button('Protect the volume').click()
    await page.getByRole('dialog').getByText('each would be a full copy').waitFor()
    await button('Protect').click()
    await page.getByText('Partly protected').waitFor()
    expect(await pool.call('GET', '/v1/snapshot-schedules?volume=bare')).toEqual([])
    await until('a scrub starts', WAIT_MS, () => gluster('volume bitrot bare scrub ondemand'))
    await until(
      'the scrub ends',
      WAIT_MS,
      async () => (await protection('bare')).lastScrub !== null,
    )
  })

  test('an unsynced undo log is a gap; protect keeps settings, and can be repeated', async () => {
    const bricks = [1, 2, 3].map(n => `${pool.first.host}:${xfs.path}/coded${n}`).join(' ')
    await gluster(`volume create coded disperse 3 ${bricks} force`)
    await gluster('volume set coded features.uss off')
    await gluster('volume start coded')
    expect(await item('coded', 'power')).toMatchObject({ state: 'ok' })
    await gluster('volume set coded disperse.undo-log on')
    await gluster('snapshot schedule coded weekly 2')
    expect(await item('coded', 'power')).toMatchObject({
      state: 'gap',
      remedy: 'gluster volume set coded disperse.undo-log sync',
    })
    await gluster('volume reset coded disperse.undo-log')
    await until(
      'the first snapshot',
      WAIT_MS,
      async () => (await protection('coded')).lastSnapshot !== null,
    )
    await gluster('volume protect coded secure')
    expect(await gluster('volume protect coded secure')).toContain('nothing to change')
    expect(await gluster('volume info coded')).toContain('features.uss: off')
    expect(await gluster('volume protection coded')).toMatch(
      /Redundancy +gap +0 disks or 0 servers[^]*Power failure +ok[^]*keeps 2 weekly\.[^]*Access +ok/,
    )
    expect((await gluster('event list volume coded')).match(/VOLUME_PROTECT/g)).toHaveLength(1)
    await gluster('volume stop coded')
  })

  test('alerts count while a webhook works, or the metrics are scraped', async () => {
    let status = 200
    const receiver = createServer((_, response) => response.writeHead(status).end())
    await new Promise<void>(resolve => receiver.listen(0, '127.0.0.1', resolve))
    onTestFinished(() => void receiver.close())
    const url = `http://127.0.0.1:${(receiver.address() as AddressInfo).port}`
    await gluster(`webhook add ${url}/starts VOLUME_START`)
    expect(await item('bare', 'alerts')).toMatchObject({ state: 'gap' })
    await gluster(`webhook add ${url}/all`)
    const untested = await item('bare', 'alerts')
    expect(untested).toMatchObject({ state: 'gap' })
    await gluster(untested?.remedy?.replace('gluster ', '') ?? '')
    expect(await item('bare', 'alerts')).toMatchObject({ summary: 'Events go to 1 webhook.' })
    status = 503
    await gluster('volume set bare user.note 1')
    await until(
      'a failed delivery',
      WAIT_MS,
      async () => (await item('bare', 'alerts'))?.state === 'gap',
    )
    await pool.request('GET', '/metrics', { server: 1 })
    expect(await item('bare', 'alerts')).toMatchObject({ state: 'ok' })
  })

  test('a dead brick takes the margin', async () => {
    const { items } = await pool.call<{ items: { pid: number }[] }>(
      'GET',
      '/v1/inventory/bricks?volume=safe',
    )
    signal(items[2].pid, 'SIGKILL')
    await until(
      'no margin',
      WAIT_MS,
      async () => (await item('safe', 'redundancy'))?.remedy === 'gluster volume start safe force',
    )
    expect(await protection('safe')).toMatchObject({
      level: 'partial',
      tolerates: { disks: 0, servers: 0 },
    })
  })
})
