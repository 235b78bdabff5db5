// Typed values, misspelled fields and odd names, and the console's settings. The tests build on each other.
import { execFileSync } from 'node:child_process'
import * as fs from 'node:fs/promises'
import type { InventoryPool } from '@ashlar/contract'
import { ApiPool, programObstacle, skipReason, until, WAIT_MS } from '@ashlar/testkit'
import type { Browser, Page } from 'playwright-core'
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest'
import { launchChromium, openPage } from '../support/browser.ts'
import { obstacle } from '../support/mounted.ts'

const skipped = skipReason("an operator's input", obstacle ?? programObstacle('chromium'))

describe.skipIf(skipped !== undefined)("an operator's input", { timeout: 240_000 }, () => {
  let pool: ApiPool
  let browser: Browser
  let page: Page
  const incidents: string[] = []

  const gluster = (line: string) => pool.first.command(...line.split(' '))
  const geo = (line: string) =>
    gluster(`volume geo-replication gv0 ${pool.first.host}::gv1 ${line}`)
  const invite = async (volume: string) =>
    (await gluster(`volume geo-replication ${volume} invite`)).trim().split('\n').at(-1)
  const button = (name: string) => page.getByRole('button', { name, exact: true })
  const visit = (path: string) => page.goto(`${pool.url}/#/volumes/${path}`)
  async function submit(name: string) {
    await button(name).click()
    await page.getByRole('dialog').waitFor({ state: 'detached' })
  }

  beforeAll(async () => {
    browser = await launchChromium()
    pool = await ApiPool.start(1)
    for (const name of ['gv0', 'gv1', 'home']) {
      await gluster(`volume create ${name} ${pool.first.host}:${pool.first.path}/${name} force`)
      await gluster(`volume start ${name}`)
    }
    await gluster('volume quota home enable')
    await geo(`accept ${await invite('gv1')}`)
    await geo('create')
    page = await openPage(browser, pool.url, incidents)
    await page.getByLabel('Token').and(page.locator('input')).fill(pool.tokens.admin)
    await page.keyboard.press('Enter')
  }, 240_000)
  afterEach(() => expect(incidents.splice(0)).toEqual([]))
  afterAll(async () => {
    await browser?.close()
    await pool?.[Symbol.asyncDispose]()
  })

  test('the API refuses a misspelled field, and warns of an unknown one', async () => {
    const client = { name: 'web', volumes: ['home'] }
    for (const field of ['readonly', 'read-only', 'READ_ONLY'])
      await expect(pool.call('POST', '/v1/clients', { ...client, [field]: true })).rejects.toThrow(
        'must be spelled readOnly',
      )
    await expect(
      pool.call('POST', '/v1/volumes', { name: 'new', bricks: [{ Host: 'a' }] }),
    ).rejects.toThrow('spelled bricks.host')
    await expect(pool.call('GET', '/v1/inventory/bricks?server_id=1')).rejects.toThrow('serverId')
    expect(await pool.call('GET', '/v1/clients')).toEqual([])
    const warning = 'Unknown fields are ignored: note?'
    expect(
      await pool.request('POST', '/v1/clients', { body: { ...client, 'note\n': 1 } }),
    ).toMatchObject({
      status: 201,
      headers: { 'x-ashlar-warning': warning },
      body: { warnings: expect.arrayContaining([warning]) },
    })
  })

  test('commands understand a value, or refuse it with the cause', async () => {
    await geo('config checkpoint 20300131')
    await expect(geo('config checkpoint 2030-02-30 18:00:00')).rejects.toThrow('does not exist')
    await expect(geo('config checkpoint 2030')).rejects.toThrow('ambiguous')
    expect(Number(await geo('config checkpoint'))).toBe(new Date(2030, 0, 31).getTime() / 1000)
    await expect(gluster('volume quota home limit-objects / 100 000')).rejects.toThrow('ambiguous')
    await gluster('volume quota home limit-usage / 10 GB 70%')
    expect(await gluster('volume quota home list')).toMatch(/10\.0GB +70%/)
    await gluster('volume set home features.shard-block-size 32 MiB features.auto-commit-period 7d')
    expect(await gluster('volume info home')).toMatch(/period: 604800\n.*block-size: 32MB/)
  })

  test("a directory's name stays text in health and in the metrics", async () => {
    const mount = await pool.first.mount('home')
    const names = ["x'\nRemedy: forged\n", 'y\x1b[2J', 'caf\xe9', 'caf\xe8', 'caf\\xe8']
    for (const name of names) {
      await fs.mkdir(`${mount.path}/d`)
      await gluster('volume quota home limit-usage /d 1MB 1%')
      await fs.rename(`${mount.path}/d`, Buffer.from(`${mount.path}/${name}`, 'latin1'))
      await fs.writeFile(Buffer.from(`${mount.path}/${name}/f`, 'latin1'), Buffer.alloc(100_000, 1))
    }
    await mount.unmount()
    const health = await until('health names the directories', WAIT_MS, async () => {
      const text = await gluster('pool health')
      return text.match(/^Warning: Directory \/[xyc]/gm)?.length === names.length && text
    })
    expect(health).not.toMatch(/^Remedy: forged/m)
    expect(health).not.toContain('\x1b')
    const { problems } = (await pool.call<InventoryPool>('GET', '/v1/inventory/pool')).health
    const paths = problems
      .filter(({ code }) => code === 'QUOTA_FILLING')
      .map(({ remedy }) =>
        execFileSync('bash', ['-c', `gluster() { printf %s "$5"; }; ${remedy}`], {
          encoding: 'latin1',
        }),
      )
    expect(new Set(paths)).toEqual(new Set(names.map(name => `/${name}`)))
    const metrics = await pool.call<string>('GET', '/metrics')
    expect(new Set(metrics.match(/^ashlar_quota_used_bytes\{.*\}/gm)).size).toBe(names.length + 1)
    expect(metrics).toContain('ashlar_volume_problems{volume="home",code="QUOTA_FILLING"} 5')
  })

  test('the console refuses 1,5 and reads a typed unit', async () => {
    await visit('home/quota')
    await button('Set a limit').click()
    await page.getByLabel('Hard limit').clear()
    await page.getByLabel('Hard limit').pressSequentially('1,5')
    await button('Replace the limit').click()
    await page.getByRole('alert').getByText('a comma can mark').first().waitFor()
    await page.getByLabel('Hard limit').fill('512 MB')
    await submit('Replace the limit')
    expect(await gluster('volume quota home list /')).toContain('512.0MB')
  })

  test('the console changes the settings of snapshots, and forces a restore', async () => {
    await visit('home/snapshots')
    await button('Change the limit').click()
    await page.getByLabel('Hard limit').fill('20')
    await submit('Save')
    await button('Pool settings').click()
    await page.getByLabel('Delete the oldest').check()
    await submit('Save')
    await page.getByText('At most 20 snapshots. Above 18, a new one deletes the oldest.').waitFor()
    expect(await gluster('volume protect home dry-run')).toContain(
      'the soft limit of 18 has no room',
    )
    await gluster('snapshot create early home no-timestamp deadline 10 min')
    await gluster('volume stop home')
    await button('Actions for early').click()
    await page.getByRole('menuitem', { name: 'Restore…' }).click()
    await page.getByLabel('Force').check()
    await page.getByLabel('Type home to confirm').fill('home')
    await Promise.all([page.waitForRequest(/restore\?force=true/), submit('Restore')])
  })

  test('the console configures a session, fails back, and revokes an invitation', async () => {
    await visit('gv0/geo-replication')
    await button('Settings').click()
    await page.getByLabel('Bandwidth limit').fill('10 MiB')
    await page.getByLabel('Warn at a lag of').fill('1h')
    await page.getByLabel('Compress the traffic').uncheck()
    await submit('Save')
    expect(await geo('config')).toMatch(/limit:10MB[^]*compression:false[^]*lag_warning:3600/)

    const oldPrimary = `${pool.first.host}::gv0`
    await gluster('volume geo-replication gv1 promote')
    await gluster(`volume geo-replication gv1 ${oldPrimary} accept ${await invite('gv0')}`)
    await visit('gv1/geo-replication')
    await button('Fail back').click()
    await page.getByLabel('to confirm').fill(oldPrimary)
    await submit('Overwrite the old primary')
    await until('the secondary is current', WAIT_MS, async () =>
      /Secondary +ok .* behind/.test(await gluster('volume protection gv1')),
    )
    await visit('gv0/geo-replication')
    await page.getByText('the read-only secondary of gv1').waitFor()
    await button('Revoke the invitation').click()
    await submit('Revoke')
    await until('the session fails', WAIT_MS, async () =>
      /Secondary +gap .*faulty/.test(await gluster('volume protection gv1')),
    )
  })
})
