// The web console in Chromium, on a pool of three servers. The tests build on each other.
import { mkdirSync } from 'node:fs'
import * as fs from 'node:fs/promises'
import { join } from 'node:path'
import type { InventoryBrick, InventoryVolume } from '@ashlar/contract'
import {
  ApiPool,
  BEFORE_FALLBACK_MS,
  defaultAccess,
  isAlive,
  longOnly,
  programObstacle,
  reservePortBlock,
  signal,
  skipReason,
  until,
  WAIT_MS,
} from '@ashlar/testkit'
import type { Browser, Page } from 'playwright-core'
import { afterAll, afterEach, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { accessibilityFindings, launchChromium, openPage } from '../support/browser.ts'
import { obstacle } from '../support/mounted.ts'

beforeAll(defaultAccess)

const MARKUP = '<img src=x onerror=alert(1)>'
const SETUP_MS_MAX = 180_000

const skipped = skipReason('the console', obstacle ?? programObstacle('chromium', 'etcd'))

describe.skipIf(skipped !== undefined)('the console', () => {
  let pool: ApiPool
  let browser: Browser
  let page: Page
  const incidents: string[] = []

  const button = (name: string) => page.getByRole('button', { name, exact: true })
  const link = (name: string) => page.getByRole('link', { name, exact: true })
  const tab = (name: string) => page.getByRole('tab', { name })
  const heading = (name: string) => page.getByRole('heading', { name, level: 1 })
  const visit = (path: string) => page.goto(`${pool.url}/#${path}`)
  const checkAccessibility = async () => expect.soft(await accessibilityFindings(page)).toEqual([])

  async function logIn(token: string) {
    await page.getByLabel('Token').and(page.locator('input')).fill(token)
    await page.keyboard.press('Enter')
  }

  async function killBrick(volume: string, index: number): Promise<InventoryBrick> {
    let brick: InventoryBrick | undefined
    await until('the brick is online', WAIT_MS, async () => {
      const { sets } = await pool.call<InventoryVolume>('GET', `/v1/inventory/volumes/${volume}`)
      brick = sets[0]?.bricks[index]
      return brick?.state === 'online'
    })
    const pid = brick?.pid as number
    signal(pid, 'SIGKILL')
    await until('the brick is dead', WAIT_MS, () => !isAlive(pid))
    return brick as InventoryBrick
  }

  /** Two replicas of the file MARKUP, each written while the other's brick was down. */
  async function createSplitBrain(volume: string) {
    const bricks = pool.servers.slice(0, 2).map(({ host, path }) => {
      mkdirSync(join(path, 'bricks'))
      return { host, path: join(path, 'bricks', volume) }
    })
    const start = () => pool.call('POST', `/v1/volumes/${volume}/start`, { force: true })
    await pool.call('POST', '/v1/volumes', { name: volume, replica: 2, bricks, force: true })
    await pool.call('PATCH', `/v1/volumes/${volume}/heal`, { enabled: false })
    await start()
    const before = await pool.first.mount(volume)
    await fs.writeFile(join(before.path, MARKUP), 'base')
    await killBrick(volume, 1)
    await fs.writeFile(join(before.path, MARKUP), 'first')
    await before.unmount()
    await killBrick(volume, 0)
    // Without its directory the first brick stays down.
    await fs.rename(bricks[0].path, `${bricks[0].path}.unplugged`)
    await start().catch(() => {})
    await fs.rename(`${bricks[0].path}.unplugged`, bricks[0].path)
    const brick = `${bricks[1].host}:${bricks[1].path}`
    await pool.call('POST', `/v1/volumes/${volume}/heal/serve-alone`, { brick })
    const mount = await pool.first.mount(volume)
    await fs.writeFile(join(mount.path, MARKUP), 'second')
    await start()
    await pool.call('PATCH', `/v1/volumes/${volume}/heal`, { enabled: true })
    return bricks
  }

  beforeAll(async () => {
    browser = await launchChromium()
    pool = await ApiPool.start(3)
    await pool.registerStorage()
    page = await openPage(browser, pool.url, incidents)
  }, SETUP_MS_MAX)
  afterEach(() => expect(incidents.splice(0)).toEqual([]))
  afterAll(async () => {
    await browser?.close()
    await pool?.[Symbol.asyncDispose]()
  })

  test('is served without a token, under a strict policy, and only by name', async () => {
    const get = (path: string) => pool.request('GET', path, { token: null })
    const policies = [await get('/'), await get('/')].map(r => r.headers['content-security-policy'])
    expect(policies[0]).toMatch(/^default-src 'none'; script-src 'self';/)
    expect(policies[0]).not.toContain('unsafe')
    expect(policies[0]).not.toBe(policies[1])
    expect((await get('/assets/..%2Findex.html')).status).toBe(404)
  })

  test('rejects a wrong token, and accepts a valid one', async () => {
    await logIn('wrong')
    await page.getByText('The token is wrong or revoked').waitFor()
    await checkAccessibility()
    await logIn(pool.tokens.admin)
    await page.getByText('3 connected').waitFor()
    await page.getByRole('region', { name: 'First steps' }).getByText('3 directories').waitFor()
  })

  test('creates a volume with the wizard, by keyboard', async () => {
    await link('Create volume').press('Enter')
    await page.getByRole('radio', { name: 'Replicated', exact: true }).waitFor()
    expect(await page.getByRole('radio').count()).toBe(9)
    await checkAccessibility()
    await button('Next').press('Enter')
    await page.getByLabel('Usable size').fill('0.1')
    await page.getByRole('textbox', { name: 'Name' }).pressSequentially('photos')
    await page.getByText('Servers that may fail1 of 3').waitFor()
    await checkAccessibility()
    await page.locator('button[type=submit]:enabled').press('Enter')
    await page.getByLabel('Client hosts').fill('10.1.0.0/24, app1')
    await page.getByLabel('Protect it').press('Space')
    await button('Create volume').press('Enter')
    await heading('photos').waitFor()
    await page.getByText('Bricks online3 of 3').waitFor()
    expect(await pool.first.command('volume', 'info', 'photos')).toMatch(/Started[^]*1 x 3 = 3/)
  })

  test('lists the admitted hosts, and admits another', async () => {
    await button('Admit hosts').click()
    await page.getByRole('dialog').getByLabel('Hosts').fill('10.2.0.7')
    await page.keyboard.press('Enter')
    await page.getByText('servers, 127.0.0.1, 10.1.0.0/24, app1, 10.2.0.7').waitFor()
    await page.getByRole('dialog').waitFor({ state: 'hidden' })
  })

  test('says what a growth would move before it starts', async () => {
    await button('Grow').click()
    const dialog = page.getByRole('dialog', { name: 'Grow photos' })
    await dialog.getByLabel('Usable space to add').fill('0.1')
    await dialog.getByText('The present bricks have room, so no data moves.').waitFor()
    await page.keyboard.press('Escape')
    await dialog.waitFor({ state: 'hidden' })
  })

  test('shows a killed brick in red with its remedy, restarts it, and follows the heal', async () => {
    const mount = await pool.first.mount('photos')
    const brick = await killBrick('photos', 2)
    const tile = page.getByRole('group', { name: brick.name })
    await Promise.all(
      [
        tile.and(page.locator('[data-tone=critical]')).getByText('Offline'),
        page.getByText('gluster volume start photos force'),
      ].map(each => each.waitFor({ timeout: BEFORE_FALLBACK_MS })),
    )
    await fs.writeFile(join(mount.path, 'missed'), 'written meanwhile')
    await checkAccessibility()
    await tab('Healing').click()
    await page.getByRole('row', { name: '/missed' }).waitFor()
    await page.getByText('A brick that is down is healed when it returns.').waitFor()
    expect(await button('Heal now').count()).toBe(0)
    await tab('Summary').click()
    await button('Show log').click()
    await page
      .getByRole('dialog')
      .locator('pre', { hasText: /\d\d:\d\d:\d\d/ })
      .waitFor()
    await page.keyboard.press('Escape')
    await button('Stop').click()
    await page
      .getByRole('dialog')
      .getByText(/: 1 mount$/)
      .waitFor()
    await button('Cancel').click()
    await button('Restart brick').click()
    await tile.getByText('Online').waitFor()
    await tab('Healing').click()
    await page.getByText('All bricks are in sync.').waitFor()
    expect(await fs.readFile(join(brick.path, 'missed'), 'utf8')).toBe('written meanwhile')
  })

  test('resolves the split-brain of a file whose name is markup', async () => {
    const bricks = await createSplitBrain('pair')
    await visit('/')
    await page
      .locator('.panel-row', { hasText: 'in split-brain' })
      .getByRole('link', { name: 'Show files' })
      .click()
    const row = page.getByRole('row').filter({ hasText: `/${MARKUP}` })
    await row.getByRole('button', { name: 'Resolve' }).click()
    expect(await page.locator('img[src=x]').count()).toBe(0)
    await page.getByRole('radio', { name: `The one on ${bricks[0]?.host}` }).check()
    await checkAccessibility()
    await button('Overwrite the other replicas').click()
    await page.getByText(`/${MARKUP} is healed.`).waitFor()
    await row.waitFor({ state: 'detached' })
    for (const { path } of bricks)
      expect(await fs.readFile(join(path, MARKUP), 'utf8')).toBe('first')
  })

  longOnly(test)('sets an option, and keeps the dialog open for an invalid value', async () => {
    const key = 'performance.cache-size'
    await tab('Options').click()
    await page.locator('summary', { hasText: 'Caching' }).waitFor()
    await page.getByLabel('Search options').fill(key)
    await button(`Edit ${key}`).first().click()
    await page.getByLabel('Value').fill(MARKUP)
    await button('Save').click()
    await page.getByRole('dialog').getByRole('alert').getByText(MARKUP).waitFor()
    await page.getByLabel('Value').fill('64MB')
    await button('Save').click()
    await button(`Reset ${key}`).first().waitFor()
    await checkAccessibility()
    expect(await pool.first.command('volume', 'info', 'pair')).toContain(`${key}: 64MB`)
  })

  longOnly(test)('deletes a volume only after its name is typed', async () => {
    await button('Stop').click()
    await button('Stop volume').click()
    await button('Start').waitFor()
    await button('More actions').click()
    await page.getByRole('menuitem', { name: 'Delete' }).click()
    expect(await button('Delete volume').isDisabled()).toBe(true)
    await page.getByLabel('Type pair to confirm').fill('pair')
    await page.keyboard.press('Enter')
    await page.getByRole('heading', { name: '1 volume' }).waitFor()
    expect(await pool.first.command('volume', 'list')).toBe('photos\n')
  })

  test('takes, schedules and deletes snapshots', async () => {
    await visit('/volumes/photos')
    await tab('Snapshots').click()
    await button('Take a snapshot').click()
    await page.getByLabel('Name', { exact: true }).fill('first')
    await page.getByLabel('Description').fill(MARKUP)
    await button('Take snapshot').click()
    await page.getByRole('cell', { name: 'Not active' }).waitFor()
    await page.getByText(MARKUP).waitFor()
    await page.getByText(/^Together they hold \d/).waitFor()
    await checkAccessibility()
    await button('Space').click()
    await page
      .getByRole('dialog')
      .getByRole('cell', { name: /\d .?i?B$/ })
      .first()
      .waitFor()
    await page.keyboard.press('Escape')
    await button('Actions for first').click()
    await page.getByRole('menuitem', { name: 'Delete' }).click()
    await button('Delete snapshot').click()
    await page.getByText('The volume has no snapshots.').waitFor()

    await button('Set a schedule').click()
    await button('Save').click()
    await page.getByText('Keeps 24 hourly, 7 daily.').waitFor()
    await page.getByRole('cell', { name: 'Not active' }).waitFor()
    await pool.first.command('snapshot', 'schedule', 'photos', 'off')
    await pool.first.command('snapshot', 'delete', 'all')
  })

  test('invites a primary, and shows why an invitation is refused', async () => {
    await visit('/volumes/photos')
    await tab('Geo-replication').click()
    await button('Invite a primary').click()
    await page.getByRole('button', { name: 'Invite', exact: true }).click()
    const invitation = await page.getByText(/^ashlar_geo_/).innerText()
    await button('Done').click()
    await page.getByText('The volume has invited a primary.').waitFor()
    await checkAccessibility()
    await button('Accept an invitation').click()
    await page.getByRole('dialog').getByLabel('Secondary').fill('127.0.0.11::photos')
    await page.getByRole('textbox', { name: 'Invitation' }).fill(invitation)
    await page.getByRole('button', { name: 'Accept', exact: true }).click()
    await page.getByText('A volume cannot be its own secondary.').waitFor()
    await page.keyboard.press('Escape')
  })

  test('shows the size of a new volume as a limit, and repairs a finding', async () => {
    await visit('/volumes/photos')
    await tab('Quota').click()
    await page.getByRole('cell', { name: 'Within the limit' }).waitFor()
    await checkAccessibility()

    const mount = await pool.first.mount('photos')
    await fs.writeFile(join(mount.path, 'owned'), '')
    await mount.unmount()
    const { sets } = await pool.call<InventoryVolume>('GET', '/v1/inventory/volumes/photos')
    const damaged = join(sets[0].bricks[0].path, 'owned')
    await fs.chown(damaged, 7, 7)
    await tab('Integrity').click()
    await button('Enable').click()
    await button('Check and repair').click()
    await page.getByRole('cell', { name: '/owned' }).waitFor()
    expect((await fs.stat(damaged)).uid).toBe(0)
    await checkAccessibility()
  })

  test('secures a volume, and creates and revokes a client', async () => {
    await visit('/volumes/photos')
    await tab('Clients').click()
    await page.getByText('Cleartext').first().waitFor()
    await page
      .getByRole('region', { name: 'Load of the bricks' })
      .getByText(pool.first.host)
      .waitFor()
    await button('Secure the volume').click()
    await page.getByLabel('Force').check()
    await button('Secure').click()
    await page.getByRole('cell', { name: 'Encrypted' }).first().waitFor()
    await checkAccessibility()
    await tab('Summary').click()
    await page.getByText('mount -t glusterfs -o credentials=').waitFor()
    await page.getByText('It needs Ashlar’s client').waitFor()
    await link('Access').click()
    await button('Create client').click()
    await page.getByRole('textbox', { name: 'Name' }).fill('web1')
    await page.getByRole('textbox', { name: 'Volumes' }).fill('photos')
    await button('Create').click()
    await link('Download web1.pem').waitFor()
    await page.keyboard.press('Escape')
    await page.goBack()
    await heading('photos').waitFor({ state: 'attached' })
    await page.goForward()
    const [download] = await Promise.all([
      page.waitForEvent('download'),
      link('Download web1.pem').click(),
    ])
    expect(await fs.readFile(await download.path(), 'utf8')).toMatch(/PRIVATE KEY[^]*CERTIFICATE/)
    await button('Done').click()
    await button('Revoke client web1').click()
    await button('Revoke').click()
    await page.getByText('No clients.').waitFor()
  })

  test('has no serious accessibility finding on the other pages, in the dark theme', async () => {
    await button('Switch to dark theme').click()
    for (const name of ['Volumes', 'Servers', 'Healing', 'Jobs', 'Events', 'Access', 'Overview']) {
      await page.getByRole('navigation').getByRole('link', { name }).click()
      await heading(name).waitFor()
      await checkAccessibility()
      expect(await page.getByRole('main').getByRole('alert').allTextContents()).toEqual([])
    }
    expect(await page.locator('.uplot canvas').count()).toBe(3)
  })

  test('dates jobs, and names the volume of an audit entry and the server of an event', async () => {
    await link('Jobs').click()
    await page
      .getByText(/^Started .*\d{4}/)
      .first()
      .waitFor()
    await link('Access').click()
    await page.getByLabel('Search the audit log').fill('provision')
    await page
      .getByRole('region', { name: 'Audit log' })
      .getByRole('cell', { name: 'photos', exact: true })
      .waitFor()
    await link('Events').click()
    await link(pool.first.host).first().click()
    await heading(pool.first.host).waitFor()
    await page
      .getByRole('region', { name: 'Bricks' })
      .getByRole('link', { name: 'photos' })
      .waitFor()
    await checkAccessibility()
  })

  test('fits a table to the width of a phone', async () => {
    const desktop = page.viewportSize() as { width: number; height: number }
    onTestFinished(() => page.setViewportSize(desktop))
    await page.setViewportSize({ width: 390, height: 800 })
    await visit('/servers')
    await heading('Servers').waitFor()
    const cells = page.locator('tbody tr').first().locator('td')
    await until('the cells of a row are stacked', WAIT_MS, async () => {
      const [first, second] = await Promise.all([0, 1].map(n => cells.nth(n).boundingBox()))
      return (second?.y ?? 0) > (first?.y ?? 0)
    })
    expect(await page.evaluate('document.documentElement.scrollWidth')).toBe(390)
  })

  test('shows every brick of six servers without scrolling sideways, also on a phone', async () => {
    const desktop = page.viewportSize() as { width: number; height: number }
    onTestFinished(async () => {
      await page.unrouteAll({ behavior: 'wait' })
      await page.setViewportSize(desktop)
    })
    const volume = await pool.call<InventoryVolume>('GET', '/v1/inventory/volumes/photos')
    const sets = [0, 1].map(set => ({
      ...volume.sets[0],
      bricks: volume.sets[0]?.bricks.map((brick, n) => {
        const host = `server${3 * set + n + 1}`
        return { ...brick, host, serverId: host, name: `${host}:${brick.path}` }
      }),
    }))
    await page.route('**/v1/inventory/volumes/photos', route =>
      route.fulfill({ json: { ...volume, sets } }),
    )
    await visit('/volumes/photos')
    for (const width of [desktop.width, 390]) {
      await page.setViewportSize({ width, height: 800 })
      await until(`six bricks fit into ${width} pixels`, WAIT_MS, async () => {
        const boxes = await Promise.all(
          (await page.locator('.brick').all()).map(each => each.boundingBox()),
        )
        return boxes.filter(box => box !== null && box.x + box.width <= width).length === 6
      })
    }
    await checkAccessibility()
  })

  test('resets a brick for a new disk', async () => {
    const { sets } = await pool.call<InventoryVolume>('GET', '/v1/inventory/volumes/photos')
    const { name, path } = sets[0]!.bricks[1]!
    const tile = page.getByRole('group', { name, exact: true })
    const step = async (submit: string, state: string) => {
      await button(`Actions for ${name}`).click()
      await page.getByRole('menuitem', { name: 'New disk at the same path' }).click()
      // The bricks of this pool are on the root partition.
      if (state === 'Online') await page.getByLabel('Force').check()
      await button(submit).click()
      await tile.getByText(state).waitFor()
    }
    await visit('/volumes/photos')
    await step('Stop the brick', 'Offline')
    await fs.rename(path, `${path}.old`)
    await page.getByText('For a new disk at the same path:').waitFor()
    await step('Reset and heal', 'Online')
  })

  test('edits a share, and keeps what was not changed', async () => {
    onTestFinished(() => page.unrouteAll({ behavior: 'wait' }))
    const settings = {
      protocol: 'nfs',
      name: 'export',
      server: pool.first.host,
      directory: '/a',
      readOnly: false,
      hosts: ['10.0.0.0/8', '192.0.2.1'],
      users: [],
      rootSquash: false,
    }
    const state = {
      lastingHandles: true,
      online: true,
      notices: ['It accepts unprivileged ports.'],
    }
    const json = { volume: 'photos', shares: [{ ...settings, ...state }] }
    await page.route('**/v1/volumes/photos/shares', route => route.fulfill({ json }))
    await visit('/volumes/photos/shares')
    await page.getByText(/export: It accepts unprivileged ports/).waitFor()
    await button('Edit').click()
    await page.getByLabel('Read-only').check()
    await checkAccessibility()
    const [request] = await Promise.all([
      page.waitForRequest(each => each.method() === 'POST'),
      button('Save').click(),
    ])
    expect(request.postDataJSON()).toMatchObject({ ...settings, readOnly: true })

    await button('Add a share').click()
    expect(await page.getByLabel('Use Samba’s module for macOS').isChecked()).toBe(true)
    await page.getByLabel('Let clients cache files').check()
    await page.getByLabel('Protocol').selectOption('nfs')
    await page.getByLabel('Hosts').fill('192.0.2.1')
    await page.getByLabel('Require a port below 1024').uncheck()
    await checkAccessibility()
    const [added] = await Promise.all([
      page.waitForRequest(each => each.method() === 'POST'),
      button('Share').click(),
    ])
    expect(added.postDataJSON()).toMatchObject({ privilegedPorts: false, rootSquash: true })
    expect(added.postDataJSON()).not.toHaveProperty('leases')
  })

  test('adds a destination of alerts, shows that it fails, and deletes it', async () => {
    const panel = page.getByRole('region', { name: 'Alerts' })
    await link('Access').click()
    await button('Add mail').click()
    await page.getByLabel('Recipients').fill('ops@example.com')
    await page.getByLabel('SMTP server').fill('127.0.0.1')
    await page.getByLabel('Port').fill(String(await reservePortBlock()))
    await checkAccessibility()
    await button('Add').click()
    await panel.getByText('Not tested').waitFor()
    await panel.getByRole('button', { name: 'Test' }).click()
    await panel.getByText(/ECONNREFUSED/).waitFor()
    await panel.getByRole('button', { name: 'Delete' }).click()
    await page.getByRole('dialog').getByRole('button', { name: 'Delete' }).click()
    await panel.getByText('ops@example.com').waitFor({ state: 'detached' })
    await page.reload()
    await button('Add chat').click()
    await page.getByLabel('Service').selectOption('Mattermost')
    await page.getByLabel('Webhook URL').fill(`http://127.0.0.1:${await reservePortBlock()}/hook`)
    await button('Add').click()
    await panel.getByText('Mattermost').waitFor()
    await panel.getByRole('button', { name: 'Delete' }).click()
    await page.getByRole('dialog').getByRole('button', { name: 'Delete' }).click()
    await panel.getByText('Mattermost').waitFor({ state: 'detached' })
    await page.reload()
  })

  test('creates a token for the quota of one volume', async () => {
    await link('Access').click()
    await button('Create token').click()
    await page.getByRole('textbox', { name: 'Name' }).fill('claims')
    await page.getByRole('radio', { name: 'Quota' }).check()
    await page.getByRole('textbox', { name: 'Volume' }).fill('photos')
    await button('Create').click()
    await button('Done').click()
    await page.getByRole('row', { name: /claims quota photos/ }).waitFor()
    expect(await pool.call('DELETE', '/v1/tokens/claims')).toMatchObject({ volume: 'photos' })
  })

  test('offers a read-only token no change, and ends its session when it is revoked', async () => {
    await link('Access').click()
    await button('Create token').click()
    await page.getByRole('textbox', { name: 'Name' }).fill('viewer')
    await button('Create').click()
    const token = await page.getByRole('dialog').locator('code').innerText()
    await button('Done').click()
    await button('Log out').click()
    await logIn(token)
    await page.getByText('No clients.').waitFor()
    expect(await page.getByRole('main').getByRole('region').count()).toBe(1)
    await visit('/volumes/photos')
    await page.getByText('Bricks online3 of 3').waitFor()
    await page.getByText('No other site has the files.').waitFor()
    const controls = page.getByRole('main').getByRole('button')
    expect(await controls.count()).toBe(await button('Copy').count())
    await pool.call('DELETE', '/v1/tokens/viewer')
    await page.getByText('Your session has ended.').waitFor()
  })

  test('without quorum, has a first problem that names the servers and the unavailable files', async () => {
    await logIn(pool.tokens.admin)
    await link('Overview').click()
    const lost = pool.servers.slice(1)
    for (const server of lost) {
      await server.stopGlusterd('SIGKILL')
      // etcd outlives its glusterd.
      signal(
        Number.parseInt(await fs.readFile(join(server.path, 'run/etcd.pid'), 'utf8'), 10),
        'SIGKILL',
      )
    }
    const problems = page.getByRole('region', { name: 'Needs attention' }).locator('.panel-row')
    const first = problems.first()
    await first
      .getByText(`Servers ${lost.map(({ host }) => host).join(' and ')} do not reply`)
      .waitFor()
    await first.getByText('Unavailable: all files of photos.').waitFor()
    await first.getByText('The pool has no quorum').waitFor()
    await first.locator('summary').click()
    await first.getByText('The files on Set 1 of volume photos are unavailable').waitFor()
    await checkAccessibility()
    expect(await pool.first.command('pool', 'health')).toMatch(
      /^Critical: Servers .*\nUnavailable: all files of photos\.\nRemedy: .*\nConsequences:$/m,
    )
  })
})
