// Finds the built files of the console and the API reference. A package or image has them in `dist/pages`. A node that
// runs from the sources first lets the build script bring them up to date, so it never serves a stale bundle.
// Invariant: nothing happens before the first request for a page, so starting a node costs nothing.

import { execFile } from 'node:child_process'
import { extname, resolve } from 'node:path'
import { promisify } from 'node:util'

const IS_SOURCE = extname(import.meta.filename) === '.ts'
const ROOT = resolve(import.meta.dirname, '../../../..')
const BUILD_WITHIN_MS = 120_000
/** Anyone may request a page, so a failed build is not repeated for each request. */
const RETRY_AFTER_MS = 10_000

/** Resolves with the directory of the files, and rejects if they cannot be built. */
export type BuiltFiles = () => Promise<string>

export function builtFiles(): BuiltFiles {
  const directory = resolve(ROOT, 'dist/pages')
  if (!IS_SOURCE) return () => Promise.resolve(directory)
  let built: Promise<string> | null = null
  const build = async (): Promise<string> => {
    try {
      await promisify(execFile)(process.execPath, [resolve(ROOT, 'scripts/build/pages.js')], {
        timeout: BUILD_WITHIN_MS,
      })
      return directory
    } catch (error) {
      setTimeout(() => (built = null), RETRY_AFTER_MS).unref()
      throw error
    }
  }
  return () => (built ??= build())
}
