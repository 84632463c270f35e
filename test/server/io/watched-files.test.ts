// Watched files that are read while they are being rewritten.

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, onTestFinished, test, vi } from 'vitest'
import * as openFile from '../../../src/server/io/open-file.ts'
import { WatchedFiles } from '../../../src/server/io/watched-files.ts'
import { scratchDirectory } from '../../tools/cli/started-node.ts'

/** Each read finds the next of these contents, and the last one stays. */
async function watched(contents: string[]): Promise<WatchedFiles<string>> {
  const path = join(scratchDirectory(), 'chain')
  const { open } = openFile
  const spy = vi.spyOn(openFile, 'open').mockImplementation((...args) => {
    if (contents.length > 0) writeFileSync(path, contents.shift()!)
    return open(...args)
  })
  onTestFinished(() => spy.mockRestore())
  const files = await WatchedFiles.open({ paths: [path], parse: String, pollMs: 1 })
  onTestFinished(() => files.stop())
  return files
}

test('the first value is one on which two reads agree', async () => {
  expect((await watched(['', 'leaf', 'leaf, issuer'])).value).toBe('leaf, issuer')
})

test('contents that no two reads in a row have found are never taken', async () => {
  const files = await watched(['old', 'old', 'leaf', '', 'leaf', 'old', 'leaf', 'leaf, issuer'])
  const next = await new Promise((resolve, reject) => files.watch({ onChange: resolve, onProblem: reject }))
  expect(next).toBe('leaf, issuer')
})
