// Mounts a small tmpfs for tests of a full disk. `mounted` is false where mounting is not allowed.

import { execFileSync } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll } from 'vitest'

/** `size` is in the syntax of mount(8). The file system is removed after the test file has run. */
export function smallFileSystem(size: string): { readonly path: string; readonly mounted: boolean } {
  const path = mkdtempSync(join(tmpdir(), 'quorate-full-'))
  let mounted = true
  try {
    execFileSync('mount', ['-t', 'tmpfs', '-o', `size=${size}`, 'tmpfs', path], { stdio: 'ignore' })
  } catch {
    mounted = false
  }
  afterAll(() => {
    if (mounted) execFileSync('umount', [path])
    rmSync(path, { recursive: true })
  })
  return { path, mounted }
}
