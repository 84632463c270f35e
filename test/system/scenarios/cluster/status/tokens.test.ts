// The finding `tokens-differ`.

import { expect, test } from 'vitest'
import type { Finding } from '../../../../../src/core/findings.ts'
import { SimulatedCluster } from '../../../../../src/simulator/simulated-cluster.ts'
import type { TokenState } from '../../../../../src/support/protocol/status-messages.ts'
import { configure, nodeOf } from '../scenario.ts'

const OLD: TokenState = { digest: 'digest-of-old', isStale: false }
const NEW: TokenState = { digest: 'digest-of-new', isStale: false }

/** Starts a node for each of `states`, which the test may change. */
async function start(states: TokenState[]) {
  const cluster = new SimulatedCluster({ seed: 'story', nodes: states.length, partitions: 8 })
  for (const [at, host] of cluster.hosts.entries()) configure(host, { tokens: () => states[at]! })
  cluster.startAll()
  await cluster.untilServing()
  await cluster.time.runFor(3000)
  /** Lets time pass, and returns the findings of each node, which its statistics must agree with. */
  const after = async (ms: number): Promise<(readonly Finding[])[]> => {
    await cluster.time.runFor(ms)
    const all = []
    for (const host of cluster.hosts) {
      const { findings } = await cluster.time.runToCompletion(nodeOf(host).status.pollCluster())
      expect(nodeOf(host).status.stats()['tokensDiffer']).toBe(findings.length > 0)
      expect(JSON.stringify(findings)).not.toContain('digest-of')
      all.push(findings)
    }
    return all
  }
  return { cluster, after }
}

test.for<[string, TokenState, string]>([
  ['has missed a change', OLD, 'node-5 has other tokens or scopes than node-0'],
  ['has no auth file', { digest: null, isStale: false }, 'node-5 serves clients without a token'],
  ['cannot load its file', { ...NEW, isStale: true }, 'node-5 cannot load its auth file'],
])('every node reports a member that %s, after 15 s and until that ends', async ([, state, words]) => {
  const states = Array.from({ length: 6 }, () => OLD)
  const { after } = await start(states)
  states.fill(NEW).fill(state, 5)
  expect((await after(14_500)).flat()).toEqual([])
  const found = { code: 'tokens-differ', message: expect.stringContaining(words) as string, members: ['node-5'] }
  expect(await after(6000)).toMatchObject(states.map(() => [found]))
  states.fill(NEW)
  expect((await after(2500)).flat()).toEqual([])
})

test('rotations that each take under 15 s are not reported', async () => {
  const states = [OLD, OLD, OLD]
  const { after } = await start(states)
  for (const next of [NEW, OLD])
    for (const [at, pauseSeconds] of [7, 7, 3].entries()) {
      states[at] = next
      for (let second = 0; second < pauseSeconds; second++) expect((await after(1000)).flat()).toEqual([])
    }
})
