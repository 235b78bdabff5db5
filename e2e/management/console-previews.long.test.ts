// What the console shows before a confirmation is what then happens. The tests share one pool of
// three servers with one disk each, and build on each other.
import { once } from 'node:events'
import * as fs from 'node:fs/promises'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import type {
  AlertDestination,
  EventPage,
  InventoryVolume,
  StorageView,
  VolumePlan,
} from '@ashlar/contract'
import {
  ApiPool,
  defaultAccess,
  MailServer,
  mailSkipReason,
  programObstacle,
  skipReason,
  succeed,
  until,
  WAIT_MS,
} from '@ashlar/testkit'
import type { Browser, Page } from 'playwright-core'
import { afterAll, afterEach, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { accessibilityFindings, launchChromium, openPage } from '../support/browser.ts'
import { obstacle } from '../support/mounted.ts'
import { startReverseProxy } from '../support/reverse-proxy.ts'

beforeAll(defaultAccess)

const MIB = 1024 ** 2
const GIB = 1024 ** 3
const SETUP_MS_MAX = 180_000

const skipped =
  skipReason('the console', obstacle ?? programObstacle('chromium', 'etcd', 'nginx', 'openssl')) ??
  mailSkipReason()

describe.skipIf(skipped !== undefined)('the previews of the console', { timeout: 240_000 }, () => {
  let pool: ApiPool
  let browser: Browser
  let page: Page
  const incidents: string[] = []

  const button = (name: string) => page.getByRole('button', { name, exact: true })
  const heading = (name: string) => page.getByRole('heading', { name, level: 1 })
  const dialog = () => page.getByRole('dialog')
  const shows = (text: string | RegExp) => page.getByText(text).first().waitFor()
  const refuses = (text: string | RegExp) => page.getByRole('alert').getByText(text).waitFor()
  const visit = (path: string) => page.goto(`${pool.url}/#${path}`)
  const checkAccessibility = async () => expect.soft(await accessibilityFindings(page)).toEqual([])
  const gluster = (line: string) => pool.first.command(...line.split(' '))
  const volumeOf = (name: string) =>
    pool.call<InventoryVolume>('GET', `/v1/inventory/volumes/${name}`)
  const bricksOf = async (name: string) => (await volumeOf(name)).sets.flatMap(set => set.bricks)
  const allocated = async () =>
    (await pool.call<StorageView[]>('GET', '/v1/storage')).map(each => each.allocatedBytes)
  const diskOf = (brickPath: string) => brickPath.replace(/(?<=\/storage)\/.*/, '')
  const resize = (disk: string, size: string) =>
    succeed('mount', ['-o', `remount,size=${size}`, disk])

  async function logIn(on: Page) {
    await on.getByLabel('Token').and(on.locator('input')).fill(pool.tokens.admin)
    await on.keyboard.press('Enter')
    await on.getByText('3 connected').waitFor()
  }

  async function choose(menu: string, item: string) {
    await button(menu).click()
    await page.getByRole('menuitem', { name: item }).click()
  }

  async function submit(name: string) {
    await dialog().getByRole('button', { name, exact: true }).click()
    await dialog().waitFor({ state: 'hidden' })
  }

  /** Without the notifications, which can cover a button. */
  async function open(path: string) {
    await visit(path)
    await page.reload()
  }

  async function review(name: string, size: string) {
    await open('/create-volume')
    await button('Next').click()
    await page.getByRole('textbox', { name: 'Name' }).fill(name)
    await page.getByLabel('Usable size').fill(size)
    await page.getByLabel('Arbiter').check()
    await button('Next').click()
    await page.getByLabel('Protect it').uncheck()
  }

  /** The paths end with the position of their brick. */
  async function reviewedPaths() {
    const paths = await page.locator('.brick-path').allTextContents()
    return paths.toSorted((a, b) => a.at(-1)!.localeCompare(b.at(-1)!))
  }

  beforeAll(async () => {
    browser = await launchChromium()
    pool = await ApiPool.start(3)
    for (const { path } of pool.servers) {
      await fs.mkdir(join(path, 'storage'))
      await succeed('mount', ['-t', 'tmpfs', '-o', 'size=20g', 'disk', join(path, 'storage')])
    }
    await pool.registerStorage()
    page = await openPage(browser, pool.url, incidents)
    await logIn(page)
  }, SETUP_MS_MAX)
  afterEach(() => expect(incidents.splice(0)).toEqual([]))
  afterAll(async () => {
    await browser?.close()
    await pool?.[Symbol.asyncDispose]()
  })

  test('the review names the type, the size and the quota, and Back keeps the draft', async () => {
    await review('data', '2')
    await shows('Replicated volume, replica 3, arbiter 1. Size 2.0 GiB, enforced as a quota.')
    await shows('Usable space2.0 GiB')
    await checkAccessibility()
    await page.goBack()
    await page.getByLabel('Usable size').fill('0')
    await refuses('The size must be more than 0.')
    await page.getByLabel('Usable size').fill('2')
    await page.getByRole('link', { name: 'Servers' }).click()
    await page.goBack()
    expect(await page.getByRole('textbox', { name: 'Name' }).inputValue()).toBe('data')
    await button('Next').click()
    await shows('Review data')
  })

  test('a volume gets the reviewed bricks, although a write has changed the best choice', async () => {
    const reviewed = await reviewedPaths()
    await fs.writeFile(join(diskOf(reviewed[0]!), 'ballast'), Buffer.alloc(64 * MIB))
    const request = { name: 'data', type: 'replicate', arbiter: 1, sizeBytes: 2 * GIB }
    await until('a new plan differs', WAIT_MS, async () => {
      const { bricks } = await pool.call<VolumePlan>('POST', '/v1/volumes/plan', request)
      return bricks[0]!.path !== reviewed[0]
    })
    await button('Create volume').click()
    await heading('data').waitFor()
    expect((await bricksOf('data')).map(({ path }) => path)).toEqual(reviewed)
    await shows('Usable space2.0 GiB free')
    await visit('/volumes')
    await page.getByRole('row', { name: /data .* of 2\.0 GiB/ }).waitFor()
  })

  test('a plan that no longer fits is refused, and the review shows the new one', async () => {
    await review('second', '3')
    const [first] = await reviewedPaths()
    await resize(diskOf(first!), '2500m')
    await until('the disk has shrunk', WAIT_MS, async () =>
      (await pool.call<StorageView[]>('GET', '/v1/storage')).some(
        each => each.availableBytes < 3 * GIB,
      ),
    )
    await button('Create volume').click()
    await refuses('The planned bricks no longer hold the size. Nothing was changed.')
    expect(await gluster('volume list')).toBe('data\n')
    await until('the small disk holds the arbiter', WAIT_MS, async () =>
      (await reviewedPaths())[2]?.startsWith(diskOf(first!)),
    )
    await resize(diskOf(first!), '20g')
  })

  test('the mount command works on a pool with another port', async () => {
    await open('/volumes/data')
    const command = await page.getByText('mount -t glusterfs').innerText()
    const [, options = '', source = ''] =
      /^mount -t glusterfs -o (\S+) (\S+) \/mnt$/.exec(command) ?? []
    const target = join(pool.first.path, 'data')
    await fs.mkdir(target)
    await succeed('mount.glusterfs', [source, target, '-o', options], { env: pool.first.env })
    await fs.mkdir(join(target, 'w'))
    await fs.writeFile(join(target, 'w/file'), Buffer.alloc(4 * MIB, 1))
    await succeed('umount', [target])
  })

  test('a limit shows the usage and the present limit first, and asks before it fills the volume', async () => {
    await open('/volumes/data/quota')
    await page.getByRole('cell', { name: '4.0 MiB' }).waitFor()
    await button('Set a limit').click()
    await shows('The whole volume uses 4.0 MiB. Its limit is 2.0 GiB.')
    await dialog().getByLabel('Hard limit').fill('1 MiB')
    await shows('The whole volume is full at once with this limit')
    expect(await button('Replace the limit').isDisabled()).toBe(true)
    await checkAccessibility()
    await page.keyboard.press('Enter')
    await dialog().getByLabel('Directory').fill('/w')
    await shows('/w uses 4.0 MiB. It has no such limit.')
    await page.getByLabel('Continue anyway').check()
    await submit('Save')
    await page.getByRole('row', { name: /^\/w .* Full/ }).waitFor()
    expect((await volumeOf('data')).quota?.limitBytes).toBe(2 * GIB)
    await gluster('volume quota data remove /w')
  })

  test('refusals use the words and the boxes of their dialog', async () => {
    await visit('/volumes')
    await visit('/volumes/data/quota')
    await button('Set a limit').click()
    await dialog().getByLabel('Directory').fill('w')
    await refuses("Directory: 'w' must begin with /.")
    await dialog().getByLabel('Directory').fill('/missing')
    await refuses('The volume has no directory /missing.')
    await dialog().getByLabel('Directory').fill('/w')
    await page.getByLabel('Limit on').selectOption('objects')
    await dialog().getByLabel('Hard limit').fill('many')
    await button('Save').click()
    await refuses("'many' is not a whole number")

    await page.goBack()
    await dialog().waitFor({ state: 'hidden' })
    await open('/volumes/data/no-such-tab')
    await page.getByRole('tab', { name: 'Summary', selected: true }).waitFor()
    const [{ name, host, path }] = await bricksOf('data')
    await choose(`Actions for ${name}`, 'Move with its data')
    const mountPoint = join(diskOf(path), '../spare')
    await fs.mkdir(mountPoint)
    await succeed('mount', ['-t', 'tmpfs', 'spare', mountPoint])
    await page.getByLabel('New brick').fill(`${host}:${mountPoint}`)
    await button('Start copying').click()
    await refuses(/is a mount point\. .* Or select “Force” if you want/)
    expect(await page.getByLabel('Force').isChecked()).toBe(false)
  })

  test('a growth raises the quota once and as shown, and leaves events', async () => {
    await open('/volumes/data')
    await button('Grow').click()
    await page.getByLabel('Usable space to add').fill('1')
    await shows('The quota rises to 3.0 GiB. The usable space is then 3.0 GiB.')
    await gluster('volume quota data limit-usage / 1GB')
    await dialog().getByRole('button', { name: 'Grow' }).click()
    await refuses('The quota has changed. Nothing was changed.')
    await shows('The quota rises to 2.0 GiB.')
    const sent: string[] = []
    page.on('request', request => request.url().endsWith('/grow') && sent.push(request.url()))
    await dialog()
      .locator('[type=submit]:enabled')
      .evaluate((grow: { click(): void }) => [grow.click(), grow.click()])
    await dialog().waitFor({ state: 'hidden' })
    expect(sent).toHaveLength(1)
    expect(await volumeOf('data')).toMatchObject({
      sizeBytes: 3 * GIB,
      quota: { limitBytes: 2 * GIB },
    })
    const { events } = await pool.call<EventPage>('GET', '/v1/events?volume=data')
    expect(events.map(({ summary }) => summary).slice(-2)).toEqual([
      'Volume data has grown by 1.0 GiB.',
      '/ of data was limited to 2.0 GiB.',
    ])
  })

  test('a snapshot limit below the schedule needs an answer, and ends the protection', async () => {
    await gluster('volume bitrot data enable')
    await gluster('snapshot schedule data hourly 4')
    await open('/volumes/data')
    await page.getByText('Protected', { exact: true }).waitFor()
    await visit('/volumes/data/snapshots')
    await button('Change the limit').click()
    await page.getByLabel('Hard limit').fill('2')
    const shortage =
      'The schedule of data needs a limit of 5 snapshots. With 2, scheduled snapshots'
    await shows(shortage)
    expect(await button('Save').isDisabled()).toBe(true)
    await page.getByLabel('Continue anyway').check()
    await submit('Save')
    await visit('/volumes/data')
    await shows('Partly protected')
    await shows(shortage)
    await shows('gluster snapshot config data snap-max-hard-limit COUNT')
  })

  test('a stopped volume shows its quota, and its deletion offers that of its snapshots', async () => {
    await gluster('volume stop data')
    await open('/volumes/data')
    await shows('Limited by a quota of 2.0 GiB')
    await visit('/volumes/data/quota')
    await shows('It is limited to 2.0 GiB.')
    await choose('More actions', 'Delete')
    await page.getByLabel('Type data to confirm').fill('data')
    await page.getByLabel('Also delete its 1 snapshot').waitFor()
    await button('Delete volume').click()
    await refuses('Delete them first, or select “Also delete its 1 snapshot”')
    await page.getByLabel('Also delete its 1 snapshot').check()
    await submit('Delete volume')
    await shows('No volumes yet')
  })

  test('a growth estimates only the data of its volume, and books only the added space', async () => {
    const bricks = pool.servers.map(({ host, path }) => `${host}:${path}/storage/given`)
    await gluster(`volume create given replica 3 ${bricks.join(' ')}`)
    await gluster('volume start given')
    const mount = await pool.first.mount('given')
    for (let n = 0; n < 20; n++) await fs.writeFile(join(mount.path, `f${n}`), Buffer.alloc(MIB, 1))
    await mount.unmount()
    const estimate = /A rebalance is expected to move 10\.0 MiB \(50\.0% of the data\)/

    await open('/volumes/given')
    await choose('More actions', 'Add bricks')
    await dialog()
      .getByRole('textbox')
      .fill(bricks.map(each => `${each}2`).join('\n'))
    await shows(estimate)
    await button('Cancel').click()
    await button('Grow').click()
    await shows(estimate)
    await page.getByLabel('Rebalance if bricks are added').uncheck()
    await shows('No data moves until you rebalance.')
    await shows('The new bricks share the disks of the present ones')
    await checkAccessibility()
    const planned = await dialog().getByRole('listitem').allTextContents()
    await submit('Grow')
    expect((await bricksOf('given')).map(({ name }) => name)).toEqual([...bricks, ...planned])
    expect(await allocated()).toEqual([10 * GIB, 10 * GIB, 10 * GIB])
    await review('small', '1')
    await button('Create volume').click()
    await heading('small').waitFor()
    await gluster('volume stop small')
    await gluster('volume delete small')

    await open('/volumes/given')
    await choose('More actions', 'Rebalance')
    await shows(estimate)
    await submit('Start rebalance')
    await page.getByRole('region', { name: 'Jobs' }).getByText('Completed').waitFor()
  })

  test('a completed drain can be called off, and a committed one frees the booked space', async () => {
    const drain = async () => {
      await open('/volumes/given')
      await choose(`Actions for ${(await bricksOf('given')).at(-1)!.name}`, 'Drain for removal')
      await submit('Start draining')
      await button('Commit').waitFor()
    }
    await drain()
    await button('Call off').click()
    await submit('Keep the bricks')
    await button('Commit').waitFor({ state: 'detached' })
    expect(await bricksOf('given')).toHaveLength(6)
    await drain()
    await button('Commit').click()
    await submit('Commit')
    expect(await allocated()).toEqual([0, 0, 0])
  })

  test('chats on one host can be told apart, and a mail over TLS with a login names the one that fails', async () => {
    await using mail = await new MailServer('tls').start()
    const chat = createServer(({ url }, reply) => reply.writeHead(url === '/db' ? 404 : 200).end())
    onTestFinished(() => void chat.close())
    await once(chat.listen(0, '127.0.0.1'), 'listening')
    const panel = page.getByRole('region', { name: 'Alerts' })
    const row = (name: string) => panel.getByRole('row', { name })
    await open('/access')
    await button('Add mail').click()
    await page.getByLabel('Recipients').fill('ops')
    await page.getByLabel('SMTP server').fill(mail.host)
    await page.getByLabel('Security').selectOption('TLS')
    await page.getByLabel('Port').fill(String(mail.port))
    await page.getByLabel('User').fill(mail.user)
    await page.getByRole('textbox', { name: 'Password' }).fill(mail.password)
    await page.getByLabel('Private authority').fill(await fs.readFile(mail.authorityFile, 'utf8'))
    await button('Add').click()
    await refuses("Recipients: 'ops' must be an address")
    await page.getByLabel('Recipients').fill('ops@example.com')
    await submit('Add')
    for (const name of ['ops', 'db', 'web']) {
      await button('Add chat').click()
      const { port } = chat.address() as AddressInfo
      await page.getByLabel('Webhook URL').fill(`http://127.0.0.1:${port}/${name}`)
      await dialog().getByLabel('Name').fill(`#${name}`)
      await submit('Add')
    }
    await page.reload()
    await row('#db').getByRole('button', { name: 'Test' }).click()
    await row('#db').getByText('Failing').waitFor()
    const destinations = await pool.call<AlertDestination[]>('GET', '/v1/alert-destinations')
    const { id } = destinations.find(({ name }) => name === '#db')!
    await row('#db').getByText(id).waitFor()
    const problem = `Alerts do not reach the slack destination ${id} (#db).`
    await visit('/')
    await shows(problem)
    await until('the mail arrives', 2 * WAIT_MS, () =>
      mail.subjects.some(each => each.endsWith(problem)),
    )
  })

  test('works below a path of nginx, and notices there that glusterd is down', async () => {
    await page.close()
    await gluster('volume provision proxied distribute 1MB')
    await using proxy = await startReverseProxy(pool)
    page = await openPage(browser, proxy.url, incidents)
    await logIn(page)
    await page.goto(`${proxy.url}/#/volumes/proxied/quota`)
    await button('Enable quota').click()
    await button('Set a limit').waitFor()
    await page.getByRole('tab', { name: 'Summary' }).click()
    await shows(`${(await bricksOf('proxied'))[0]!.host}:/proxied /mnt`)
    await pool.first.stopGlusterd()
    await refuses('glusterd does not reply. The figures are from')
    await shows('Bricks online')
    await pool.first.startGlusterd()
    await shows('Your session has ended.')
    await page.close()
  })
})
