// A node and the commands run without the parts that a build of Node may lack.

import { execFile } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect, onTestFinished, test, vi } from 'vitest'
import { withoutSettings } from '../../../src/tools/cli/processes/child-node.ts'
import { lockArchive } from '../../../src/tools/transfer/archive/archive-lock.ts'
import { put, scratchDirectory, StartedNode } from './started-node.ts'

const MAIN = join(import.meta.dirname, '../../../src/main.ts')
/** With small ICU data, `TextDecoder` knows only the encodings of Unicode. */
const REMOVALS = `
  delete globalThis.Temporal
  globalThis.TextDecoder = class extends TextDecoder {
    constructor(label = 'utf-8', options) {
      if (!/^utf/i.test(label)) throw new RangeError('the encoding is not supported')
      super(label, options)
    }
  }`

test('times, archives and legacy encodings need no Temporal, SQLite or full ICU', { timeout: 300_000 }, async () => {
  const directory = scratchDirectory()
  writeFileSync(join(directory, 'removals.cjs'), REMOVALS)
  const options = `--no-experimental-sqlite --require "${join(directory, 'removals.cjs')}"`
  const url = await new StartedNode({ memory: true, partitions: 16 }, `export NODE_OPTIONS='${options}'`).ready()
  const env = { ...withoutSettings(), NODE_OPTIONS: options, QUORATE_URL: url }
  const quorate = (line: string): Promise<unknown> =>
    promisify(execFile)(process.execPath, [MAIN, ...line.split(' ')], { cwd: directory, env })

  expect(await put(url, 'dated', 'x', { 'quorate-expires': '2090-01-02T03:04:05+01:00' })).toBe(201)
  await quorate('archive points --once')
  await quorate(`history points --from 2020-01-08T14:30:00Z --url ${url}`)
  await quorate('restore points --at 2089-01-01T00:00:00Z --bucket b --into copy')
  const restored = await fetch(`${url}/v1/kv/copy/dated`)
  expect([await restored.text(), restored.headers.get('quorate-expires')]).toEqual(['x', '2090-01-02T02:04:05.000Z'])

  writeFileSync(join(directory, 'cities.csv'), Buffer.from('key,name\ntokyo,\x93\x8c\x8b\x9e\n', 'latin1'))
  await quorate('import cities.csv --bucket cities --encoding shift_jis')
  expect(await (await fetch(`${url}/v1/kv/cities/tokyo`)).json()).toEqual({ key: 'tokyo', name: '東京' })
})

test('without SQLite, an archive still has one writer at a time', async () => {
  const lacking = vi.spyOn(process, 'getBuiltinModule').mockReturnValue(undefined)
  onTestFinished(() => lacking.mockRestore())
  const directory = scratchDirectory()
  {
    await using _first = await lockArchive(directory)
    expect(await lockArchive(directory)).toBeNull()
    lacking.mockRestore()
    expect(await lockArchive(directory)).toBeNull()
  }
  await using next = await lockArchive(directory)
  expect(next).not.toBeNull()
})

test('without SQLite, a command refuses an archive whose lock it cannot see', async () => {
  const directory = scratchDirectory()
  await using _first = await lockArchive(directory)
  using _lacking = vi.spyOn(process, 'getBuiltinModule').mockReturnValue(undefined)
  await expect(lockArchive(directory)).rejects.toThrow('needs a build of Node with SQLite')
})
