// Opens the console in a tab that records whatever must never happen there.

import assert from 'node:assert/strict'
import type { Browser, BrowserContextOptions, Page } from 'playwright-core'
import { findChromium, NO_CHROMIUM } from '../../../scripts/harness/chromium.ts'
import { HANG_MS } from '../../../scripts/harness/waiting.ts'

export const HAS_CHROMIUM = findChromium() !== null

/** The title of a suite. If the suite is skipped, the title says why, and `npm test` prints it. */
export function inChromium(title: string): string {
  return `${title} in Chromium${HAS_CHROMIUM ? '' : ` (skipped: ${NO_CHROMIUM})`}`
}

export interface Tab extends AsyncDisposable {
  readonly page: Page
  /** Uncaught errors, policy violations, script dialogs, and requests to another origin. */
  readonly incidents: string[]
}

export async function openTab(browser: Browser, url: string, options: BrowserContextOptions = {}): Promise<Tab> {
  const context = await browser.newContext({ viewport: { width: 1360, height: 900 }, ...options })
  context.setDefaultTimeout(HANG_MS)
  const page = await context.newPage()
  const incidents: string[] = []
  page.on('pageerror', (error) => incidents.push(`error: ${error.message}`))
  page.on('console', (message) => {
    if (/Content.Security.Policy|Trusted/i.test(message.text())) incidents.push(`policy: ${message.text()}`)
  })
  page.on('dialog', (dialog) => {
    incidents.push(`dialog: ${dialog.message()}`)
    void dialog.dismiss()
  })
  page.on('request', (request) => {
    const { origin, protocol } = new URL(request.url())
    if (protocol !== 'data:' && origin !== new URL(url).origin) incidents.push(`request: ${request.url()}`)
  })
  await page.goto(url)
  return { page, incidents, [Symbol.asyncDispose]: () => context.close() }
}

export function press(page: Page, name: string): Promise<void> {
  return page.getByRole('button', { name, exact: true }).click()
}

/** Waits until the text is visible somewhere on the page. */
export function shows(page: Page, text: string | RegExp): Promise<void> {
  return page.getByText(text).filter({ visible: true }).first().waitFor()
}

/** Lets the node carry out the page's next request with this method, and drops its answer. */
export async function loseAnswer(page: Page, method: string): Promise<void> {
  let isLost = false
  await page.route('**/v1/{kv,buckets}/**', async (route) => {
    if (isLost || route.request().method() !== method) return route.fallback()
    isLost = true
    await route.fetch()
    await route.abort()
  })
}

/** Clears the incidents, so that one does not fail the tests that follow. */
export function assertNoIncidents({ incidents }: Tab): void {
  assert.deepEqual(incidents.splice(0), [])
}
