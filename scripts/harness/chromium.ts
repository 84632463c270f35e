// Finds and starts the system's Chromium, for the console's tests and its benchmark. `QUORATE_TEST_CHROMIUM` names the
// executable; otherwise it is looked up on the PATH.

import { accessSync, constants } from 'node:fs'
import { delimiter, join } from 'node:path'
import { type Browser, chromium } from 'playwright-core'

const NAMES = ['chromium', 'chromium-browser', 'google-chrome', 'google-chrome-stable']
const ON_MACOS = ['Chromium', 'Google Chrome'].map((name) => `/Applications/${name}.app/Contents/MacOS/${name}`)

export const NO_CHROMIUM = 'no Chromium was found; install it or set QUORATE_TEST_CHROMIUM'

export function findChromium(): string | null {
  const named = process.env['QUORATE_TEST_CHROMIUM']
  const folders = (process.env['PATH'] ?? '').split(delimiter)
  const onPath = folders.flatMap((folder) => NAMES.map((name) => join(folder, name)))
  return (named ? [named] : [...onPath, ...ON_MACOS]).find(isExecutable) ?? null
}

/** Playwright itself turns off background networking, component updates and sync. */
export async function launch(): Promise<Browser> {
  const executablePath = findChromium()
  if (executablePath === null) throw new Error(NO_CHROMIUM)
  return chromium.launch({ executablePath, args: ['--disable-gpu', '--disable-quic'], timeout: 120_000 })
}

function isExecutable(file: string): boolean {
  try {
    accessSync(file, constants.X_OK)
    return true
  } catch {
    return false
  }
}
