// What a node reports while its --join addresses lead to no member. Causes that need real sockets are in
// integration/joining.test.ts.

import { expect, test } from 'vitest'
import type { NodeOptions } from '../../../../../src/server/node/options.ts'
import { type Line, remember } from '../../../../helpers/lines.ts'
import { configure, nodeOf, Scenario } from '../scenario.ts'

test.each<[string, Partial<NodeOptions>]>([
  ['--join nowhere:7481 does not resolve', { join: ['nowhere:7481'] }],
  ['--join all:7000 (node-0:7000) refuses the connection', { join: ['all:7000'] }],
  ['--join node-1:7481 does not answer', { join: ['node-1:7481'] }],
  ["--join node-3:7481 is this node's own address", { join: ['node-3:7481'] }],
  ['--join node-0:7000 refuses the connection', { join: ['node-0:7000'], expect: 3 }],
])('the readiness reason and one warning say: %s', async (cause, options) => {
  const lines: Line[] = []
  const { cluster } = await Scenario.begin({ nodes: 3, logger: (host) => remember(host === 'node-3' ? lines : []) })
  cluster.network.setName('nowhere', [])
  cluster.network.setName('all', ['node-0'])
  const joining = cluster.add()
  cluster.network.cut(joining.name, 'node-1')
  configure(joining, options)
  cluster.start(joining)
  await cluster.time.runFor(20_000)
  expect(nodeOf(joining).readiness()).toEqual({ ready: false, reason: expect.stringContaining(cause) as unknown })
  expect(lines.filter(({ message }) => message.includes(cause)).map(({ level }) => level)).toEqual(['info', 'warn'])
})

test('a problem is no longer shown once it is over', async () => {
  const { cluster } = await Scenario.begin({ nodes: 3 })
  const [early, late] = [cluster.add(), cluster.add()]
  cluster.network.setName('late', [])
  configure(early, { expect: 3, join: ['late:7481'] })
  configure(late, { expect: 3, join: [] })
  cluster.start(early)
  await cluster.time.runFor(2000)
  expect(early.node?.lifecycle.whyNotServing()).toContain('does not resolve')
  cluster.network.setName('late', [late.name])
  cluster.start(late)
  await cluster.time.runFor(5000)
  expect(early.node?.lifecycle.whyNotServing()).toBe(
    'forming the cluster: 1 more member is expected (known: node-3, node-4)',
  )
})

test('the cluster name of another node reaches messages without control characters', async () => {
  const scenario = await Scenario.begin({ nodes: 3 })
  const [other, joining] = [scenario.cluster.add(), scenario.cluster.add()]
  configure(other, { expect: 1, join: [], clusterName: 'red\u001b[31m\nline' })
  configure(joining, { join: [`${other.name}:7481`] })
  for (const host of [other, joining]) scenario.cluster.start(host)
  await scenario.until(() => joining.fatal !== null)
  expect(joining.fatal).toContain('node-4 has "simulated", node-3 has "red\\u001b[31m\\nline"')
})

/** `sole` has formed its own cluster, and will be told to join the other at its next start. */
async function beginWithSoleMember(options: Partial<NodeOptions> = {}) {
  const scenario = await Scenario.begin({ nodes: 3 })
  const sole = scenario.cluster.add()
  configure(sole, { expect: 1, join: [], ...options })
  scenario.cluster.start(sole)
  await scenario.until(() => sole.serving)
  configure(sole, { expect: null, join: [`${scenario.r0.name}:7481`] })
  const restart = async (): Promise<void> => {
    await scenario.kill(sole)
    scenario.cluster.start(sole)
    await scenario.until(() => sole.serving || sole.fatal !== null)
  }
  return { scenario, sole, restart }
}

test.each<[string, Partial<NodeOptions>]>([
  ['cluster id', {}],
  ['cluster name', { clusterName: 'other' }],
  ['secret', { secrets: ['another secret'] }],
])('an empty sole member that is refused for its %s stops before it serves', async (_, options) => {
  const { sole, restart } = await beginWithSoleMember(options)
  await restart()
  expect(sole.fatal).toMatch(/holds no keys.*move the data directory aside/)
  configure(sole, { join: [] })
  await restart()
  expect(sole.serving).toBe(true)
})

test('an empty sole member serves while its --join address is down, and stops when it is refused', async () => {
  const { scenario, sole, restart } = await beginWithSoleMember()
  await scenario.kill(scenario.r0)
  await restart()
  expect(sole.serving).toBe(true)
  scenario.cluster.start(scenario.r0)
  await scenario.until(() => sole.fatal !== null)
  expect(sole.fatal).toContain('holds no keys')
})

test('a refused sole member that has keys stays ready and warns', async () => {
  const { scenario, sole, restart } = await beginWithSoleMember()
  const { time } = scenario.cluster
  await scenario.write(sole, 'mine')
  await restart()
  await time.runFor(10_000)
  expect(await scenario.shows(sole)).toEqual(['mine'])
  const { warnings } = await time.runToCompletion(nodeOf(sole).status.pollCluster())
  expect(warnings).toContainEqual(expect.stringContaining('is refused by the cluster that it was told to join'))
})
