// The cart of the client's guide, taken from the page, keeps additions and removals of concurrent writers.

import { readFileSync } from 'node:fs'
import { stripTypeScriptTypes } from 'node:module'
import { runInThisContext } from 'node:vm'
import { expect, test } from 'vitest'

type Cart = Record<string, { quantity: number }>
interface Example {
  readonly merge: (siblings: Cart[]) => Cart
  readonly withQuantity: (item: string, quantity: number) => (cart?: Cart) => Cart
}

test('the merge of the guide brings no removed item back, in any order', () => {
  const guide = readFileSync(`${import.meta.dirname}/../../../docs/guides/client.md`, 'utf8')
  const code = stripTypeScriptTypes(/^type Cart =.*?(?=^const carts)/ms.exec(guide)?.[0] ?? '')
  const { merge, withQuantity } = runInThisContext(`(() => { ${code}; return { merge, withQuantity } })()`) as Example
  const shared = withQuantity('tea', 1)(withQuantity('milk', 2)())
  const siblings = [withQuantity('milk', 0)(shared), withQuantity('eggs', 6)(shared), shared]
  for (const merged of [merge(siblings), merge(siblings.toReversed())]) {
    expect(merged).toMatchObject({ milk: { quantity: 0 }, tea: { quantity: 1 }, eggs: { quantity: 6 } })
    expect(merge([withQuantity('milk', 1)(merged), ...siblings])).toMatchObject({ milk: { quantity: 1 } })
  }
})
