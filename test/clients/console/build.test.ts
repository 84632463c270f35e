// The pages are built again exactly when their sources have changed.

import { execFile } from 'node:child_process'
import { appendFileSync, cpSync, mkdtempSync, readFileSync, rmSync, statSync, symlinkSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { promisify } from 'node:util'
import { expect, onTestFinished, test } from 'vitest'

const ROOT = resolve(import.meta.dirname, '../../..')

test('an edit gives the page a new file, and a build without one writes nothing', async () => {
  const copy = mkdtempSync(join(tmpdir(), 'quorate-pages-'))
  onTestFinished(() => rmSync(copy, { recursive: true, force: true }))
  for (const part of ['src', 'scripts/build', 'package.json', 'tsconfig.json'])
    cpSync(join(ROOT, part), join(copy, part), { recursive: true })
  symlinkSync(join(ROOT, 'node_modules'), join(copy, 'node_modules'))
  const build = async (): Promise<{ html: string; inode: number }> => {
    await promisify(execFile)(process.execPath, [join(copy, 'scripts/build/pages.js')])
    const page = join(copy, 'dist/pages/console.html')
    return { html: readFileSync(page, 'utf8'), inode: statSync(page).ino }
  }

  const first = await build()
  expect(await build()).toEqual(first)
  // The console also bundles files from outside its own folder.
  for (const file of ['src/clients/console/main.tsx', 'src/support/key-options.ts']) {
    const before = await build()
    appendFileSync(join(copy, file), "document.title = 'edited'\n")
    expect((await build()).html, file).not.toBe(before.html)
  }
})
