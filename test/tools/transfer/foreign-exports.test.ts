// The advice that an import gives for the exports of other stores.

import { expect, test } from 'vitest'
import { runCli } from '../cli/fake-node.ts'

const ETCD = { header: {}, kvs: [{ key: 'YQ==', create_revision: 2, mod_revision: 2, version: 1, value: 'dg==' }] }
const ETCD_FILTER = '.kvs[] | {key: (.key | @base64d), base64: (.value // "")}'

async function messagesFor(input: unknown, flags: readonly string[] = []): Promise<string> {
  return (await runCli(['import', '-', '--dry-run', ...flags], { stdin: JSON.stringify(input) })).stderr
}

test.each([
  [ETCD_FILTER, [], ETCD],
  [ETCD_FILTER, ['--items-field', 'kvs'], ETCD],
  ['.[] | {key, base64: (.value // "")}', [], [{ key: 'a', flags: 0, value: 'dg==' }]],
  ['.[] | {key: .Key, base64: (.Value // "")}', [], [{ Key: 'a/', Flags: 0, Value: null, ModifyIndex: 5 }]],
])('it gives the filter %s with %j, and no option that would store base64', async (filter, flags, input) => {
  const messages = await messagesFor(input, flags)
  expect(messages).toContain(`jq -c '${filter}'`)
  expect(messages).not.toMatch(/--key-field|--items-field|--entries/)
})

test('an item with the same fields and a plain value gets the usual advice', async () => {
  expect(await messagesFor([{ key: 'a', flags: 0, value: 'plain text' }])).toContain('--key-field key')
})
