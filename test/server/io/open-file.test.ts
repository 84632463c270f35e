import { mkdtempDisposable } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test, vi } from 'vitest'
import { open } from '../../../src/server/io/open-file.ts'

test("a handle works without the methods that Yarn's Plug'n'Play does not implement", async () => {
  await using folder = await mkdtempDisposable(join(tmpdir(), 'quorate-open-'))
  process.versions['pnp'] = '3'
  onTestFinished(() => {
    delete process.versions['pnp']
  })
  await using handle = await open(join(folder.path, 'file'), 'w')
  for (const method of ['sync', 'datasync', 'utimes']) {
    const spy = vi.spyOn(Object.getPrototypeOf(handle), method).mockRejectedValue(new Error('Method not implemented.'))
    onTestFinished(() => spy.mockRestore())
  }

  const time = new Date('2030-01-02T03:04:05Z')
  await handle.utimes(time, time)
  await handle.datasync()
  await handle.sync()
  expect((await handle.stat()).mtime).toEqual(time)
})
