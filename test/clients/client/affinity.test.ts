// A client keeps its calls on one node, but neither all clients on the same one, nor one client for long.

import { expect, test } from 'vitest'
import { Affinity } from '../../../src/clients/client/routing/affinity.ts'
import { Endpoint } from '../../../src/clients/client/routing/endpoint.ts'

const nodes = [1, 2, 3].map((port) => new Endpoint(`http://127.0.0.1:${port}`, true, {}))

/** Each bound is more than seven standard deviations from a third. */
function expectEven(choose: (index: number) => Endpoint | null): void {
  const chosen = Array.from({ length: 3000 }, (_, index) => choose(index))
  for (const node of nodes) expect(Math.abs(chosen.filter((one) => one === node).length - 1000)).toBeLessThan(200)
}

test('calls stay with one node, whichever is the first primary of their key', () => {
  const affinity = new Affinity()
  const chosen = Array.from({ length: 100 }, (_, now) => affinity.choose(now % 2 ? nodes : nodes.toReversed(), now))
  expect(new Set(chosen).size).toBe(1)
})

test('many clients spread evenly, even if they all begin with the same key', () => {
  expectEven(() => new Affinity().choose(nodes, 0))
})

test('one client spreads evenly over time', () => {
  const affinity = new Affinity()
  expectEven((second) => affinity.choose(nodes, 1000 * second))
})
