// Sixteen clients move money between ten accounts while nodes are killed, paused, cut off and wiped, and one joins. A node
// is killed or paused while it coordinates transactions on further keys, up to 1,000 in one, which must then soon be usable again.

import { setTimeout as delay } from 'node:timers/promises'
import { CHANGED_WITHIN_MS, type Cluster } from '../../harness/cluster.ts'
import { jsonBody } from '../../harness/http-client.ts'
import { startLoad } from '../../harness/load/loop.ts'
import type { NodeProcess } from '../../harness/node-process.ts'
import { until } from '../../harness/waiting.ts'
import { Bank, BUCKET } from '../atomic/bank.ts'
import { untilCompleted } from '../progress.ts'
import { rounds, type ScenarioOptions, startNodes } from '../scenario.ts'

/** A fault lasts until this many transactions were answered during it. */
const TRANSACTIONS_PER_FAULT = { short: 16, long: 200 }
const PROGRESS_WITHIN_MS = 90_000
const USABLE_WITHIN_MS = 5000
/** The gauge of locks includes a lock from the next pass of tombstone GC on, and passes start every 10 s. */
const GAUGE_LAG_MS = 11_000
/** The number of keys in each group of `interrupt`. */
const GROUP_SIZES = [4, 1000, 4, 300]
const PATH = `/v1/transactions/${BUCKET}`

export async function transactions(options: ScenarioOptions): Promise<void> {
  const { short, random, verdict, printStatus } = options
  await using cluster = await startNodes(options)
  await using bank = await Bank.open(cluster, verdict)
  await using clients = bank.start(random.fork('clients'), short ? 1000 : 5)
  await using observer = bank.observe()
  const letClientsWork = (fault: string): Promise<void> => {
    verdict.inject(fault)
    if (short) printStatus(fault)
    const count = TRANSACTIONS_PER_FAULT[short ? 'short' : 'long']
    return untilCompleted(`transactions are answered after: ${fault}`, () => bank.answered, count, PROGRESS_WITHIN_MS)
  }
  const victims = random.fork('victims')
  for (const round of rounds(options)) {
    const paused = victims.pick(cluster.nodes)
    await interrupt(cluster, paused, 'SIGSTOP', `paused-${round}`, options)
    await letClientsWork('SIGSTOP')
    paused.signal('SIGCONT')
    await cluster.whole(PROGRESS_WITHIN_MS)

    const alone = victims.pick(cluster.nodes)
    await cluster.cut(cluster.nodes.filter((node) => node !== alone).map(({ name }) => [alone.name, name]))
    await letClientsWork('partition')
    await cluster.cut([])
    await cluster.whole(PROGRESS_WITHIN_MS)

    const killed = victims.pick(cluster.nodes)
    await interrupt(cluster, killed, 'SIGKILL', `killed-${round}`, options)
    await letClientsWork('SIGKILL')
    await killed.restart()
    await cluster.whole(PROGRESS_WITHIN_MS)
  }

  printStatus('wiping a node')
  const wiped = victims.pick(cluster.nodes)
  await wiped.restart({ isWiped: true })
  await letClientsWork('a wiped directory')
  const isComplete = async (): Promise<boolean> => (await cluster.repair(wiped)).filling === 0
  await until(`${wiped.name} has bootstrapped`, isComplete, CHANGED_WITHIN_MS)
  printStatus('adding a node')
  await cluster.join()
  await Promise.all([letClientsWork('a node joins'), cluster.untilStable()])
  await Promise.all([clients.stop(), observer.stop()])

  // This comes before the last reads, which would resolve the locks that they meet.
  printStatus('waiting until no lock remains')
  await Promise.all([delay(GAUGE_LAG_MS), cluster.quiet()])
  const locksOf = (node: NodeProcess): Promise<number> => cluster.metric(node, 'quorate_transaction_locks ')
  const isUnlocked = async (): Promise<boolean> => (await Promise.all(cluster.nodes.map(locksOf))).every((n) => n === 0)
  await until('no node has a lock', isUnlocked, PROGRESS_WITHIN_MS)
  await bank.check()
}

/**
 * Signals a node that is busy with transactions, each of which increments the same keys. It then reads half of those groups
 * of keys through another node. The locks of the others are left to the cluster.
 */
async function interrupt(
  cluster: Cluster,
  coordinator: NodeProcess,
  signal: 'SIGKILL' | 'SIGSTOP',
  prefix: string,
  { short, verdict }: ScenarioOptions,
): Promise<void> {
  const bodyOf = (op: string, group: number): object => ({
    ops: Array.from({ length: GROUP_SIZES[group] ?? 0 }, (_, at) => ({ op, key: `${prefix}-${group}-${at}` })),
  })
  const committed = new Set<number>()
  await using load = startLoad(GROUP_SIZES.length, {}, async ({ caller }) => {
    const options = { ...jsonBody(bodyOf('increment', caller)), timeoutMs: USABLE_WITHIN_MS }
    if ((await cluster.http.tryCall(coordinator.url, 'POST', PATH, options))?.status === 200) committed.add(caller)
    return coordinator.isHealthy
  })
  await until(
    `${coordinator.name} commits transactions`,
    () => committed.size === GROUP_SIZES.length,
    PROGRESS_WITHIN_MS,
  )
  coordinator.signal(signal)
  const signaledAt = performance.now()
  const { url } = cluster.nodes.find((node) => node !== coordinator) as NodeProcess
  const isRead = async (group: number): Promise<boolean> => {
    const answer = await cluster.http.tryCall(url, 'POST', PATH, jsonBody(bodyOf('get', group)))
    if (answer?.status !== 200) return false
    const { results } = JSON.parse(answer.body.toString()) as {
      readonly results: readonly { readonly text?: string }[]
    }
    const sums = [...new Set(results.map(({ text }) => text))]
    verdict.hold(sums.length === 1, `after ${signal} of their coordinator, keys had the sums ${sums.join()}`)
    return true
  }
  await Promise.all([0, 1].map((group) => until('the keys are usable', () => isRead(group), PROGRESS_WITHIN_MS)))
  const ms = Math.round(performance.now() - signaledAt)
  const metric = `longest wait for keys after ${signal} of their coordinator, ms`
  verdict.metrics[metric] = Math.max(ms, Number(verdict.metrics[metric] ?? 0))
  if (!short) {
    const miss = `keys were usable ${ms} ms after ${signal} of their coordinator; the target is ${USABLE_WITHIN_MS} ms`
    verdict.latency.expect(ms <= USABLE_WITHIN_MS, miss)
  }
  await load.stop()
}
