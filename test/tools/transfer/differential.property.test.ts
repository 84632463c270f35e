// Restoring a differential backup must give what a full backup of the same moment gives, with any options.

import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { gunzipSync } from 'node:zlib'
import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { runCli } from '../cli/fake-node.ts'
import { scratchDirectory } from '../cli/started-node.ts'
import { type Line, readBackup, writeBackup } from './backups.ts'
import { servedNode } from './served-node.ts'

const TOMORROW = new Date(Date.now() + 86_400_000).toISOString()
const KEYS = ['a', 'ab', 'a"', 'a\\', 'a\n', 'b', 'é', '😀', '\uFEFF', '{"bucket":"x"}', 'gone', 'k'.repeat(900)]
const PLAIN = [
  { text: 'one' },
  { text: 'one', meta: { by: 'Zoë' } },
  { text: 'one', expiresAt: TOMORROW },
  { base64: '/wA=' },
  { text: 'long\n'.repeat(20_000) },
  { siblings: [{ text: 'one' }, { text: 'two' }] },
]

interface Bucket {
  readonly conflict: string
  /** For each of `KEYS`, the number of its value. */
  readonly values: readonly (number | null)[]
}

const forEachKey = <T>(one: fc.Arbitrary<T>) => fc.array(one, { minLength: KEYS.length, maxLength: KEYS.length })
const bucket = fc.record({
  conflict: fc.constantFrom('siblings', 'atomic', 'lww', 'counter'),
  values: forEachKey(fc.option(fc.nat(PLAIN.length - 1), { freq: 3 })),
})
/** A bucket at the times of the base and of the differential backup; null while it does not exist. */
const history = fc
  .tuple(fc.option(bucket), fc.option(bucket), fc.nat(2), forEachKey(fc.boolean()))
  .map(([before, after, modeRoll, stays]): [Bucket | null, Bucket | null] => {
    if (before === null || after === null) return [before, after]
    const values = stays.map((isSame, at) => (isSame ? before : after).values[at] ?? null)
    return [before, { conflict: (modeRoll === 0 ? after : before).conflict, values }]
  })
const OPTIONS = [
  '--verify',
  '--concurrency=2 --w=all',
  '--unverified',
  '--overwrite --keep-settings',
  '--bucket=b1 --into=copy',
  '--bucket=b0 --bucket=b2 --overwrite --prune --yes --keep-settings',
  '--bucket=b1 --overwrite --prune --dry-run',
]

function linesOf({ conflict, values }: Bucket): Line[] {
  const valueOf = (number: number) =>
    conflict === 'counter'
      ? { text: `{"value":${number}}\n`, contentType: 'application/json; quorate-type=counter' }
      : PLAIN[number]
  return values.flatMap((number, at) => (number === null ? [] : [{ key: KEYS[at]!, ...valueOf(number) }]))
}

async function succeed(url: string, ...words: string[]): Promise<void> {
  const { status, stderr } = await runCli([...words, '--url', url])
  expect(status, stderr).toBe(0)
}

test.each(OPTIONS)('both kinds of backup restore alike with %s', async (options) => {
  const property = fc.property(fc.tuple(history, history, history), fc.boolean(), async (histories, hasPrefix) => {
    await using nodes = new AsyncDisposableStack()
    const start = async () => (await servedNode((stop) => nodes.defer(stop))).url
    const folder = scratchDirectory()
    const path = (name: string) => join(folder, name)
    const source = await start()
    const fill = async (name: string, content: Bucket | null) => {
      if (content === null) return
      writeBackup(path('seed'), { [name]: linesOf(content) }, { settings: { conflict: content.conflict } })
      await succeed(source, 'restore', path('seed'))
    }
    for (const [at, [before]] of histories.entries()) await fill(`b${at}`, before)
    await succeed(source, 'backup', path('base'))
    for (const [at, [before, after]] of histories.entries()) {
      if (before !== null) await succeed(source, 'bucket', `b${at}`, '--delete', '--yes')
      await fill(`b${at}`, after)
    }
    await succeed(source, 'backup', path('full'))
    await succeed(source, 'backup', path('difference'), '--base', path('base'))
    if (options === '--unverified')
      for (const file of ['base', 'full', 'difference'].map(path))
        writeFileSync(file, `\uFEFF${String(gunzipSync(readFileSync(file))).replaceAll('\n', '\r\n')}`, 'utf16le')

    const outcomeOf = async (...files: string[]) => {
      const url = await start()
      if (options.includes('--overwrite')) await succeed(url, 'restore', path('base'))
      const flags = [...options.split(' '), ...(hasPrefix ? ['--prefix=a'] : []), '--json', '--url', url]
      const { status, stdout } = await runCli(['restore', ...files, ...flags])
      const summary: unknown = JSON.parse(stdout || '{}', (name, value: unknown) =>
        /^(file|base|sha256|retries|warnings|.*At|.*[sS]econds?|.*Ms)$/.test(name) ? undefined : value,
      )
      await succeed(url, 'backup', path('result'))
      const [header = ''] = String(gunzipSync(readFileSync(path('result')))).split('\n', 1)
      const { buckets } = JSON.parse(header) as { buckets: unknown }
      return { status, summary, buckets, records: readBackup(path('result')) }
    }
    const expected = await outcomeOf(path('full'))
    expect(expected.status).not.toBe(2)
    expect(await outcomeOf(path('difference'), '--base', path('base'))).toEqual(expected)
  })
  await fc.assert(property, { numRuns: 3, endOnFailure: true })
})
