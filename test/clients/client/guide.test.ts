// Runs programs that are taken from the guides: the cart of the client's guide, and the example of a cache.

import { execFile } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { stripTypeScriptTypes } from 'node:module'
import { promisify } from 'node:util'
import { runInThisContext } from 'node:vm'
import { expect, test } from 'vitest'
import { startCluster } from '../../../src/tools/testing/index.ts'

type Cart = Record<string, { quantity: number }>
interface Example {
  readonly merge: (siblings: Cart[]) => Cart
  readonly withQuantity: (cart: Cart | undefined, item: string, quantity: number) => Cart
}

const ROOT = `${import.meta.dirname}/../../..`
const GUIDE = readFileSync(`${ROOT}/docs/guides/client.md`, 'utf8')
const [, PROGRAM = '', OUTPUT = ''] = /^### Merging siblings.*?```ts\n(.*?)```.*?```text\n(.*?)```/ms.exec(GUIDE) ?? []

test('the merge of the guide brings no removed item back, in any order', () => {
  const code = stripTypeScriptTypes(/^type Cart =.*?(?=^const phoneDb)/ms.exec(PROGRAM)?.[0] ?? '')
  const { merge, withQuantity } = runInThisContext(`(() => { ${code}; return { merge, withQuantity } })()`) as Example
  const shared = withQuantity(withQuantity(undefined, 'milk', 2), 'tea', 1)
  const siblings = [withQuantity(shared, 'milk', 0), withQuantity(shared, 'eggs', 6), shared]
  for (const merged of [merge(siblings), merge(siblings.toReversed())]) {
    expect(merged).toMatchObject({ milk: { quantity: 0 }, tea: { quantity: 1 }, eggs: { quantity: 6 } })
    expect(merge([withQuantity(merged, 'milk', 1), ...siblings])).toMatchObject({ milk: { quantity: 1 } })
  }
})

test('the cart program prints what the guide shows, also on a second run', async () => {
  await using cluster = await startCluster({ nodes: 1, memory: true })
  const program = PROGRAM.replaceAll(/(?<=connect\(')[^']+/g, cluster.urls[0])
  expect(program).toContain(cluster.urls[0])
  const args = ['--conditions=quorate-source', '--input-type=module-typescript', '--eval', program]
  for (let run = 0; run < 2; run++) {
    const { stdout } = await promisify(execFile)(process.execPath, args, { cwd: ROOT })
    expect(stdout).toBe(OUTPUT)
  }
})

test('the example of a cache starts and renders its page during an outage', async () => {
  await using cluster = await startCluster({ nodes: 1, memory: true })
  await cluster.kill(0)
  const [, example = ''] = /```ts\n(.*?)```/s.exec(readFileSync(`${ROOT}/docs/guides/caching.md`, 'utf8')) ?? []
  const program = `const render = async (page: string) => page.toUpperCase()
    ${example.replace('http://127.0.0.1:7480', cluster.urls[0])}
    console.log(html)`
  expect(program).toContain(cluster.urls[0])
  const args = ['--conditions=quorate-source', '--input-type=module-typescript', '--eval', program]
  expect((await promisify(execFile)(process.execPath, args, { cwd: ROOT })).stdout).toBe('HOME\n')
})
