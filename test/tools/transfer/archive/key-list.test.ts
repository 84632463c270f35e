// `history --keys` lists the keys of a stretch, and `undo --keys-from` takes that list however it was saved.

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { keysIn, lineOfKey } from '../../../../src/tools/transfer/archive/key-list.ts'
import { runCli, saying } from '../../cli/fake-node.ts'
import { scratchDirectory } from '../../cli/started-node.ts'
import { archivedNode, around } from './archived-node.ts'

function read(file: string, chunks: readonly Uint8Array[] = []): Promise<string[]> {
  return Array.fromAsync(keysIn(file, { input: Readable.from(chunks) }))
}

function readSaved(content: string | Buffer): Promise<string[]> {
  const file = join(scratchDirectory(), 'keys.txt')
  writeFileSync(file, content)
  return read(file)
}

test('any keys come back from their list, wherever a pipe splits it', async () => {
  const awkward = [' ', '"', '\\', '\n', '\r', '\0', '\ufeff', '\u2028', '\u00a0', '\u{e0001}', '{"key":', 'PK', 'é']
  const unit = fc.oneof(fc.constantFrom(...awkward), fc.string({ unit: 'binary', minLength: 1, maxLength: 1 }))
  const keys = fc.array(fc.string({ unit, minLength: 1, maxLength: 5 }), { maxLength: 4 })
  const property = fc.asyncProperty(keys, fc.nat(), fc.constantFrom('\n', '\r\n', '\r'), async (all, cut, lineEnd) => {
    const list = Buffer.from(all.map(lineOfKey).join('').replaceAll('\n', lineEnd))
    const at = cut % (list.length + 1)
    expect(await read('-', [list.subarray(0, at), list.subarray(at)])).toEqual(all)
  })
  await fc.assert(property, { seed: 158, numRuns: 500 })
})

const LIST = 'tea\ncafé au lait\n" padded "\n'

test.for(
  Object.entries({
    'a byte order mark': `\ufeff${LIST}`,
    CRLF: LIST.replaceAll('\n', '\r\n'),
    'UTF-16, as PowerShell writes it': Buffer.from(`\ufeff${LIST.replaceAll('\n', '\r\n')}`, 'utf16le'),
    'big-endian UTF-16': Buffer.from(`\ufeff${LIST}`, 'utf16le').swap16(),
    'blank lines': `\n${LIST.replaceAll('\n', '\n \n\n')}`,
    'trailing spaces': LIST.replaceAll('\n', ' \t\n'),
    'no last line end': LIST.trimEnd(),
  }),
)('a list may have %s', async ([, content]) => {
  expect(await readSaved(content)).toEqual(['tea', 'café au lait', ' padded '])
})

test.for([
  ['Latin-1', Buffer.from(LIST, 'latin1'), /keys\.txt.*not plain text in UTF-8/],
  ['UTF-16 without a mark', Buffer.from(LIST, 'utf16le'), /not plain text in UTF-8/],
  ['JSON lines', '{"key":"tea","change":"changed"}\n', /line 1 .*without --json/],
  ['a broken quote', 'tea\r\n\r\n"cof\r\n', /line 3 .*not a JSON string/],
  ['the colours of grep', 'tea\n\x1b[31mcof\x1b[0mfee\n', /line 2 .*control characters/],
  ['an endless line', 'x'.repeat(200_000), /longer than any key/],
] as const)('a list with %s is refused', async ([, content, message]) => {
  await expect(readSaved(content)).rejects.toMatchObject({ status: 2, message: saying(message) })
})

test('a missing file and a directory are refused', async () => {
  const folder = scratchDirectory()
  for (const file of [join(folder, 'missing'), folder])
    await expect(read(file)).rejects.toMatchObject({ status: 2, message: saying(`cannot read "${file}"`) })
})

test('history lists the changes, and undo takes those that remain in the list', async () => {
  const node = await archivedNode()
  const prices = await node.db.lww<number>('prices')
  await prices.setMany({ 'a\nb': 1, gone: 1, same: 1 })
  const { words, times } = await around(node, () =>
    Promise.all([prices.setMany({ 'a\nb': 0, new: 0 }), prices.delete('gone')]),
  )
  const list = async (...flags: string[]) => {
    const { stdout } = await runCli(['history', node.directory, 'prices', '--keys', ...times, ...flags])
    return stdout.trimEnd().split('\n').toSorted()
  }
  expect(await list()).toEqual(['"a\\nb"', 'gone', 'new'])
  expect(await list('--prefix', 'g')).toEqual(['gone'])
  expect((await list('--json')).map((line) => JSON.parse(line) as unknown)).toMatchObject([
    { key: 'a\nb', change: 'changed', before: { text: '1' }, after: { text: '0' } },
    { key: 'gone', change: 'deleted', before: { text: '1' }, after: null },
    { key: 'new', change: 'created', before: null, after: { text: '0' } },
  ])
  const undo = (stdin: string) =>
    runCli([...words, '--bucket', 'prices', '--prune', '--keys-from', '-', '-y'], { stdin })
  const values = () => prices.getMany(['a\nb', 'gone', 'new'])
  expect([(await undo('')).status, await values()]).toEqual([0, [0, undefined, 0]])
  expect(await undo('"a\\nb"\nnew\ntypo\n')).toMatchObject({ status: 0, stderr: saying('1 key that did not change') })
  expect(await values()).toEqual([1, undefined, undefined])
})
