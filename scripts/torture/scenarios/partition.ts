// Repeatedly partitions the network between nodes while clients can reach all of them: isolated nodes, one-way cuts and
// flapping links. Sloppy puts must keep succeeding, from the moment of the cut, on every coordinator that can reach W
// nodes. The final checks are those of the kill scenario. A long run also makes one node miss many writes, to measure
// hinted handoff.

import { setTimeout as delay } from 'node:timers/promises'
import type { SeededRandom } from '../../../src/simulator/machines/seeded-random.ts'
import { RECONNECT_MS } from '../../../src/simulator/evidence/stability.ts'
import type { Cluster } from '../../harness/cluster.ts'
import { repeat } from '../../harness/load/loop.ts'
import type { NodeProcess } from '../../harness/node-process.ts'
import { until } from '../../harness/waiting.ts'
import { AuditedClient } from '../audited-client.ts'
import { converge } from '../convergence.ts'
import { checkEverything } from '../final-check.ts'
import { Namespaces, whyNoNamespaces } from '../namespaces.ts'
import { between, rounds, type ScenarioOptions, startNodes } from '../scenario.ts'
import type { Verdict } from '../verdict.ts'
import { startWorkload } from '../workload.ts'

const NODES = 5
/** Cuts are both shorter and longer than the 2 s failure timeout. */
const CUT_MS = [1000, 5000] as const
const FLAP_MS = [100, 1500] as const
const FLAPS = [4, 9] as const
const BETWEEN_MS = [300, 1500] as const
const WRITES_MIN = 20
const KEYS_MISSED = 100_000
/** Enough to reach `KEYS_MISSED` with a margin, since a node is a primary replica for about three keys in five. */
const KEYS_WRITTEN = 172_000

type Pair = readonly [from: number, to: number]

export async function partition(options: ScenarioOptions): Promise<void> {
  const { short, random, verdict, printStatus } = options
  const why = whyNoNamespaces()
  if (why !== null) return verdict.skip('partitions', why)
  using network = new Namespaces(NODES)
  await using cluster = await startNodes(options, { nodes: NODES, network })
  const client = new AuditedClient(cluster, options)
  const cuts = random.fork('cuts')
  const cutter = new Cutter(cluster, network, verdict, cuts)
  client.reachOf = cutter.reachOf
  await using workload = startWorkload(client, options)
  for (const round of rounds(options)) {
    // The short form ends a cut when it is noticed, so the last one must be forgotten first.
    if (short) await cluster.whole()
    await cutter.cycle(round, short)
    await (short ? client.untilWritten(WRITES_MIN) : delay(between(cuts, BETWEEN_MS)))
  }
  await workload.stop()
  if (!short) {
    await converge(cluster, verdict, options)
    await missMany(client, cutter, printStatus)
  }
  await checkEverything(client, short ? options : { short, hintsMin: KEYS_MISSED })
}

/** Isolates one node while many keys are written. */
async function missMany(
  client: AuditedClient,
  cutter: Cutter,
  printStatus: ScenarioOptions['printStatus'],
): Promise<void> {
  const { cluster, verdict, audit } = client
  const away = cutter.oneNode()
  cutter.cut(away.pairs)
  const present = cluster.nodes.filter((_, index) => index !== away.node)
  // Exclude these writes from the success rate of sloppy puts, which is meant to measure changing partitions.
  client.reachOf = () => null
  printStatus(`${KEYS_WRITTEN} keys are written while node-${away.node} is cut off`)
  await repeat(KEYS_WRITTEN, 16, (index) =>
    client.write(audit.begin(`missed-${index}`, 'put', new Set()), {}, present[index % present.length]),
  )
  cutter.cut([])
  verdict.inject(`one node cut off while ${KEYS_WRITTEN} keys are written`)
  printStatus('the node is reconnected')
}

class Cutter {
  readonly #cluster: Cluster
  readonly #network: Namespaces
  readonly #verdict: Verdict
  readonly #random: SeededRandom
  #cut: readonly Pair[] = []
  /** For each node, when it last switched between reaching some peer and reaching none. */
  readonly #switchedAt: number[] = Array.from({ length: NODES }, () => -Infinity)

  constructor(cluster: Cluster, network: Namespaces, verdict: Verdict, random: SeededRandom) {
    this.#cluster = cluster
    this.#network = network
    this.#verdict = verdict
    this.#random = random
  }

  /** With W=2, a node only needs a two-way connection to one peer. G11 gives an isolated node time to link again. */
  readonly reachOf = (node: NodeProcess): string | null => {
    const index = this.#cluster.nodes.indexOf(node)
    const since = this.#switchedAt[index] ?? -Infinity
    return this.#reachesAnother(index, this.#cut) && performance.now() - since >= RECONNECT_MS ? String(since) : null
  }

  cut(pairs: readonly Pair[]): void {
    for (const node of this.#switchedAt.keys()) {
      const changes = this.#reachesAnother(node, this.#cut) !== this.#reachesAnother(node, pairs)
      if (changes) this.#switchedAt[node] = performance.now()
    }
    // Both updates are synchronous, so no request is sent between them.
    this.#cut = pairs
    this.#network.cut(pairs)
  }

  async cycle(count: number, short: boolean): Promise<void> {
    const kind = (['one node cut off', 'one way cut', 'flapping'] as const)[count % 3] ?? 'flapping'
    this.#verdict.inject(kind)
    if (kind === 'flapping') return this.#flap(this.#random.next() < 0.5 ? this.oneNode().pairs : this.#oneLink())
    this.cut(kind === 'one way cut' ? this.#oneWay() : this.oneNode().pairs)
    if (short) await until('a node notices the cut', () => this.#isNoticed(), 60_000, 200)
    else await delay(between(this.#random, CUT_MS))
    if (short || (await this.#isNoticed())) this.#verdict.count('cuts that nodes have noticed')
    this.cut([])
  }

  /** Picks a node and returns the pairs that isolate it in both directions. */
  oneNode(): { readonly node: number; readonly pairs: readonly Pair[] } {
    const node = this.#random.integer(0, NODES)
    const pairs = others(node).flatMap((other): Pair[] => [
      [node, other],
      [other, node],
    ])
    return { node, pairs }
  }

  #oneLink(): readonly Pair[] {
    const from = this.#random.integer(0, NODES)
    const to = this.#random.pick(others(from))
    return [
      [from, to],
      [to, from],
    ]
  }

  /** Picks a one-way cut: from one node to another, from one node to all others, or from all others to one node. */
  #oneWay(): readonly Pair[] {
    const node = this.#random.integer(0, NODES)
    const draw = this.#random.next()
    if (draw < 0.5) return [[node, this.#random.pick(others(node))]]
    return others(node).map((other): Pair => (draw < 0.75 ? [node, other] : [other, node]))
  }

  async #flap(pairs: readonly Pair[]): Promise<void> {
    const flaps = Math.round(between(this.#random, FLAPS))
    for (let flap = 0; flap < flaps; flap++) {
      this.cut(flap % 2 === 0 ? pairs : [])
      this.#verdict.count('link flaps')
      await delay(between(this.#random, FLAP_MS))
    }
    this.cut([])
  }

  /** The evidence that packets really are being dropped. */
  async #isNoticed(): Promise<boolean> {
    const views = await Promise.all(this.#cluster.nodes.map((node) => this.#cluster.members(node)))
    return views.some((view) => view?.members.some(({ status }) => status === 'unreachable'))
  }

  #reachesAnother(node: number, cut: readonly Pair[]): boolean {
    const lost = (from: number, to: number): boolean => cut.some((pair) => pair[0] === from && pair[1] === to)
    return others(node).some((other) => !lost(node, other) && !lost(other, node))
  }
}

function others(node: number): readonly number[] {
  return Array.from({ length: NODES }, (_, index) => index).filter((index) => index !== node)
}
