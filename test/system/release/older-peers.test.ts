// This tree meets nodes of a release that is too old to run beside it. Each test runs that release from git.

import assert from 'node:assert/strict'
import { describe, expect, onTestFinished, test } from 'vitest'
import { Cluster } from '../../../scripts/harness/cluster.ts'
import { kvPath } from '../../../scripts/harness/http-client.ts'
import { MAIN, NodeProcess } from '../../../scripts/harness/node-process.ts'
import { until } from '../../../scripts/harness/waiting.ts'
import { checkOut, whyUnavailable } from '../../../scripts/release/checkout.ts'
import { releaseOf, releases } from '../../../scripts/release/releases.ts'
import { RELEASE_MIN } from '../../../src/core/feature-levels.ts'
import { IS_RELEASE } from '../../suites.ts'

const WITHIN_MS = 120_000
const ARGS = ['--partitions', '8', '--log-level', 'warn']
const ADVICE = `Upgrade all nodes to ${RELEASE_MIN} first, or stop all nodes and then start this release`
/** The first release has no feature level, and 0.4.0 is the last that keeps no history of its disk. */
const TOO_OLD = [...(IS_RELEASE ? [releaseOf('0.1.0'), releaseOf('0.4.0')] : []), ...releases().slice(-2, -1)]

/** The way of a rolling upgrade. 0.10.0 runs beside every earlier release, and each later one only beside its predecessor. */
const STAGES = releases().slice(releases().findIndex(({ version }) => version === '0.10.0'))

/** Three nodes that move between releases. The value of each key is its path. */
class Nodes {
  readonly #cluster: Cluster
  readonly #paths: string[] = []

  constructor(cluster: Cluster) {
    this.#cluster = cluster
  }

  /** Reads all keys through these nodes, and adds one through each. The other members must be down. */
  async expectServing(nodes: readonly NodeProcess[] = this.#cluster.nodes): Promise<void> {
    const cluster = this.#cluster
    const quorum = String(nodes.length)
    const headers = { 'quorate-r': quorum, 'quorate-w': quorum, 'quorate-sloppy': '?0', 'quorate-timeout': '30000' }
    for (const node of nodes) {
      const isLinked = async () =>
        (await cluster.members(node))?.members.filter(({ status }) => status !== 'unreachable').length === nodes.length
      await until(`${node.name} reaches ${nodes.length} members`, isLinked)
    }
    for (const node of nodes) {
      const added = kvPath('samples', `key-${this.#paths.length}`)
      await cluster.call(node, 'PUT', added, { body: added, headers })
      this.#paths.push(added)
      for (const path of this.#paths)
        assert.equal(String((await cluster.call(node, 'GET', path, { headers })).body), path)
    }
  }

  /** Stops all of these nodes, and then starts them on the release with this entry point. */
  async restart(nodes: readonly NodeProcess[], main: string): Promise<void> {
    await Promise.all(nodes.map((node) => node.terminate()))
    for (const node of nodes) node.main = main
    await this.#cluster.startNodes(nodes)
  }
}

/** Starts the node, which must fail without having served. Returns the end of its log. */
async function refusedStart(node: NodeProcess, main: string, ...args: string[]): Promise<string> {
  await node.terminate()
  node.main = main
  node.start(...args)
  await until(`${node.name} exits or serves`, () => !node.running || node.reportedReady)
  expect([node.reportedReady, node.exit?.code], node.logTail()).toEqual([false, 1])
  return node.logTail()
}

describe.for(TOO_OLD)('a cluster of $version', { timeout: 5 * WITHIN_MS }, ({ commit }) => {
  test('refuses one upgraded node and loses nothing, and is upgraded by stopping all', async ({ skip }) => {
    const why = whyUnavailable(commit)
    if (why !== null) skip(why)
    using old = checkOut(commit)
    await using cluster = await Cluster.start({ nodes: 3, main: old.main, args: ARGS })
    const [first, second, third] = [cluster.node(0), cluster.node(1), cluster.node(2)]
    const nodes = new Nodes(cluster)
    await nodes.expectServing()

    const empty = await cluster.guest()
    expect(await refusedStart(third, MAIN)).toContain(`an older one: node-0, node-1. ${ADVICE}`)
    expect(await refusedStart(empty, MAIN)).toContain(`an older one: node-0, node-1. ${ADVICE}`)
    await nodes.expectServing([first, second])
    await nodes.restart([third], old.main)
    await nodes.expectServing()
    expect(await cluster.members(first)).toMatchObject({ change: null, members: [{}, {}, {}] })

    // One member stays behind, and returns on its old release.
    await third.terminate()
    await nodes.restart([first, second], MAIN)
    third.start()
    for (const node of [first, second]) await untilLogged(node, `node-2 runs a release before ${RELEASE_MIN}`)
    await nodes.restart([second], MAIN)
    empty.wipe()
    const ofOldNewcomer = await refusedStart(empty, old.main, '--join', `${first.host}:${first.plan.peerPort}`)
    expect(ofOldNewcomer).toContain(`${empty.name} runs a release before ${RELEASE_MIN}`)
    await nodes.expectServing([first, second])
    expect(third.running, third.logTail()).toBe(true)
    await nodes.restart([third], MAIN)
    await nodes.expectServing()
  })

  if (IS_RELEASE)
    test(`is upgraded by way of ${RELEASE_MIN} after a refusal`, async ({ skip }) => {
      const why = whyUnavailable(commit)
      if (why !== null) skip(why)
      using old = checkOut(commit)
      using checkouts = new DisposableStack()
      const stages = STAGES.slice(STAGES.findIndex((stage) => stage.commit === commit) + 1).map((stage) =>
        checkouts.use(checkOut(stage.commit)),
      )
      await using cluster = await Cluster.start({ nodes: 3, main: old.main, args: ARGS })
      const nodes = new Nodes(cluster)
      await nodes.expectServing()
      expect(await refusedStart(cluster.node(0), MAIN)).toContain(ADVICE)
      // A node that may form a cluster alone first listens for its seeds, except with `--dev`.
      const { plan } = await cluster.guest()
      const founder = new NodeProcess({ ...plan, args: plan.args.filter((arg) => arg !== '--dev') })
      onTestFinished(async () => {
        await founder.kill()
      })
      expect(await refusedStart(founder, MAIN, '--expect', '1')).toContain(ADVICE)
      for (const main of [...stages.map((stage) => stage.main), MAIN]) {
        for (const node of cluster.nodes) {
          await nodes.restart([node], main)
          await nodes.expectServing()
        }
      }
    })
})

function untilLogged(node: NodeProcess, text: string): Promise<void> {
  const what = (): string => `${node.name} logs "${text}"; its log ends:\n${node.logTail()}`
  return until(what, () => node.logTail(100).includes(text))
}
