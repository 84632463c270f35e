// Drives the system's Chromium. `QUORATE_TEST_CHROMIUM` names its executable; otherwise it is looked up on the PATH.

import { accessSync, constants } from 'node:fs'
import { delimiter, join } from 'node:path'
import { type Browser, type BrowserContextOptions, chromium, type Page } from 'playwright-core'

const NAMES = ['chromium', 'chromium-browser', 'google-chrome', 'google-chrome-stable']
const ON_MACOS = ['Chromium', 'Google Chrome'].map((name) => `/Applications/${name}.app/Contents/MacOS/${name}`)
/** How long a page may take to show what a test waits for. It is generous, because the machine may be busy. */
export const WAIT_MS = 60_000

function findChromium(): string | null {
  const named = process.env['QUORATE_TEST_CHROMIUM']
  const onPath = (process.env['PATH'] ?? '').split(delimiter).flatMap((folder) => NAMES.map((name) => join(folder, name)))
  return (named ? [named] : [...onPath, ...ON_MACOS]).find(isExecutable) ?? null
}

function isExecutable(file: string): boolean {
  try {
    accessSync(file, constants.X_OK)
    return true
  } catch {
    return false
  }
}

export const CHROMIUM: string | null = findChromium()

/** The title of a suite. If the suite is skipped, the title says why, and `npm test` prints it. */
export function inChromium(title: string): string {
  const why = ' (skipped: no Chromium was found; install it or set QUORATE_TEST_CHROMIUM)'
  return `${title} in Chromium${CHROMIUM === null ? why : ''}`
}

export function launch(): Promise<Browser> {
  // Playwright itself turns off background networking, component updates and sync.
  return chromium.launch({ executablePath: CHROMIUM ?? '', args: ['--disable-gpu', '--disable-quic'], timeout: 2 * WAIT_MS })
}

export interface Tab extends AsyncDisposable {
  readonly page: Page
  /** Uncaught errors, policy violations, script dialogs, and requests to another origin. */
  readonly incidents: string[]
}

export async function openTab(browser: Browser, url: string, options: BrowserContextOptions = {}): Promise<Tab> {
  const context = await browser.newContext({ viewport: { width: 1360, height: 900 }, ...options })
  context.setDefaultTimeout(WAIT_MS)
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
