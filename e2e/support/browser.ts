/** A page in the system's Chromium, with a record of everything that a console must never cause. */

import { execFileSync } from 'node:child_process'
import { WAIT_MS } from '@ashlar/testkit'
import axe from 'axe-core'
import { type Browser, chromium, type Page } from 'playwright-core'

export function launchChromium(): Promise<Browser> {
  return chromium.launch({
    executablePath: execFileSync('sh', ['-c', 'command -v chromium'], { encoding: 'utf8' }).trim(),
    // Chromium's own background requests must not leave the machine.
    args: [
      '--disable-gpu',
      '--no-proxy-server',
      '--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.*',
    ],
  })
}

/** Appends to `incidents` each script error, policy violation, alert and request to another origin. */
export async function openPage(
  browser: Browser,
  origin: string,
  incidents: string[],
): Promise<Page> {
  const page = await browser.newPage({
    ignoreHTTPSErrors: true,
    // axe would measure the contrast of elements that are still fading in.
    reducedMotion: 'reduce',
    viewport: { width: 1360, height: 900 },
  })
  page.setDefaultTimeout(WAIT_MS)
  page.on('pageerror', error => incidents.push(`script error: ${error.message}`))
  page.on('console', message => {
    if (message.text().includes('Content Security Policy')) incidents.push(message.text())
  })
  page.on('dialog', dialog => {
    incidents.push(`alert: ${dialog.message()}`)
    void dialog.dismiss()
  })
  page.on('request', request => {
    if (!request.url().startsWith(`${origin}/`)) incidents.push(`request: ${request.url()}`)
  })
  await page.goto(`${origin}/`)
  return page
}

/** The serious and critical findings of axe, once the page has loaded its data. */
export async function accessibilityFindings(page: Page): Promise<string[]> {
  await page.getByRole('status', { name: 'Loading' }).first().waitFor({ state: 'detached' })
  if (await page.evaluate('window.axe === undefined')) await page.evaluate(axe.source)
  const violations = await page.evaluate<axe.Result[]>(
    "axe.run({ resultTypes: ['violations'], preload: false }).then(result => result.violations)",
  )
  return violations
    .filter(({ impact }) => impact === 'serious' || impact === 'critical')
    .flatMap(({ id, nodes }) =>
      nodes.map(node => `${page.url()}: ${id}: ${node.html} ${node.failureSummary}`),
    )
}
