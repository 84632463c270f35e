// Checks that an old cluster costs what a new one does. The live data stays the same while keys, buckets, clients,
// connections, scripts, watchers, feed consumers and members come and go.
//
// Each half does the same work, so a slow machine takes longer but measures the same. The first half of the rounds
// is the warm-up, in which caches fill and code is compiled. Two nodes run throughout, and each is compared with itself
// at rest after either half.

import { setTimeout as delay } from 'node:timers/promises'
import { ClosedError, connect, StorageFullError } from '../../../src/clients/client/index.ts'
import { type Cluster, SLOW_FAILURE_DETECTION } from '../../harness/cluster.ts'
import type { NodeProcess } from '../../harness/node-process.ts'
import { peakResidentBytes } from '../../harness/proc.ts'
import { type Activity, CLIENT_OPTIONS, openActivities, tenants } from '../ageing/activities.ts'
import {
  checkGrowth,
  COLLECTOR_FLAGS,
  describe,
  type IdleSample,
  idleSampleOf,
  megabytes,
  sampleOf,
} from '../ageing/samples.ts'
import { type ScenarioOptions, startNodes } from '../scenario.ts'
import type { Verdict } from '../verdict.ts'

const LONG = { roundMs: 180_000, idleMs: 60_000 }
const SHORT = { roundMs: 0, idleMs: 1500 }
/** A join and a leave cost more than all else in a round, so only one round in this many has them. */
const ROUNDS_PER_GUEST = 3
/** A membership change gives way to clients, and this scenario is meant to run beside other work. */
const CHANGED_WITHIN_MS = 900_000
/** Other scenarios check availability. Here a few runs of an activity may fail, as long as the rest age the cluster. */
const FAILED_SHARE_MAX = 1 / 4

export async function ageing(options: ScenarioOptions): Promise<void> {
  const { cycles, seconds, short, memoryBytesMax, verdict, printStatus } = options
  if (process.platform !== 'linux') return verdict.skip('ageing', 'this needs Linux')
  const { roundMs, idleMs } = short ? SHORT : LONG
  const roundsPerHalf = Math.max(1, Math.round((cycles || (seconds * 1000 - 2 * idleMs) / LONG.roundMs) / 2))
  const args = [
    ...(short ? SLOW_FAILURE_DETECTION : []),
    ...(memoryBytesMax === undefined ? [] : ['--memory-bytes-max', memoryBytesMax]),
  ]
  await using cluster = await startNodes(options, {
    nodes: 3,
    args,
    servesRedis: true,
    runtimeFlags: () => COLLECTOR_FLAGS,
  })
  const lasting = cluster.nodes.slice(0, 2)
  await using db = await connect(
    lasting.map(({ url }) => url),
    CLIENT_OPTIONS,
  )
  const activities = await openActivities(db, lasting)
  let overheadBytes = 0

  const runHalf = async (firstRound: number): Promise<IdleSample[]> => {
    const startedAt = performance.now()
    for (let done = 0; done < roundsPerHalf; done++) {
      const round = firstRound + done
      const endsAt = startedAt + (done + 1) * roundMs
      const run = (activity: Activity): Promise<void> => runRound(activity, round, endsAt, options)
      const administer = async (): Promise<void> => {
        await restart(cluster, cluster.node(2), verdict)
        if (done % ROUNDS_PER_GUEST === 0) await joinAndLeave(cluster, args, verdict)
        await run(tenants(db))
      }
      await Promise.all([...activities.map(run), administer()])
      for (const node of lasting) {
        const sample = await sampleOf(cluster, node)
        overheadBytes = Math.max(overheadBytes, sample.overheadBytes)
        printStatus(`round ${round + 1} of ${2 * roundsPerHalf}, ${node.name}: ${describe(sample)}`)
      }
    }
    return Promise.all(lasting.map((node) => idleSampleOf(cluster, node, idleMs)))
  }
  const warm = await runHalf(0)
  const old = await runHalf(roundsPerHalf)

  for (const [index, { name }] of lasting.entries())
    checkGrowth(name, warm[index] as IdleSample, old[index] as IdleSample, options)
  for (const node of cluster.nodes) await checkBudget(cluster, node, verdict)
  verdict.metrics['resident memory at the end'] = megabytes(Math.max(...old.map(({ residentBytes }) => residentBytes)))
  verdict.metrics['process overhead to plan with'] = megabytes(overheadBytes)
}

/** Spreads one round's runs of an activity over the time until `endsAt`. */
async function runRound(
  { name, timesPerRound, run }: Activity,
  round: number,
  endsAt: number,
  { short, verdict, printStatus }: ScenarioOptions,
): Promise<void> {
  const times = short ? timesPerRound.short : timesPerRound.long
  let failed = 0
  for (let done = 0; done < times; done++) {
    try {
      await run(round * times + done)
      verdict.count(name)
    } catch (error) {
      if (error instanceof ClosedError) throw error
      failed++
      const failure = `${name}: ${String(error)}`
      printStatus(failure)
      // A Redis error begins with its code.
      verdict.hold(!(error instanceof StorageFullError || failure.includes('ReplyError: OOM')), failure)
    }
    await delay(Math.max(0, endsAt - performance.now()) / (times - done))
  }
  verdict.hold(failed <= times * FAILED_SHARE_MAX, `${name}: ${failed} of ${times} runs failed in round ${round + 1}`)
}

async function restart(cluster: Cluster, node: NodeProcess, verdict: Verdict): Promise<void> {
  await checkBudget(cluster, node, verdict)
  await node.kill()
  await cluster.startNodes([node])
  await cluster.whole(CHANGED_WITHIN_MS)
  verdict.inject('a node restarts')
}

async function joinAndLeave(cluster: Cluster, args: readonly string[], verdict: Verdict): Promise<void> {
  const guest = await cluster.join(...args)
  await cluster.untilStable(CHANGED_WITHIN_MS)
  await checkBudget(cluster, guest, verdict)
  await cluster.leave(guest, CHANGED_WITHIN_MS)
  await cluster.untilStable(CHANGED_WITHIN_MS)
  guest.wipe()
  verdict.inject('a node joins and leaves')
}

async function checkBudget(cluster: Cluster, node: NodeProcess, verdict: Verdict): Promise<void> {
  const { storage } = await cluster.json<{ storage: { memory: { bytesMax: number } } }>(node, '/v1/stats')
  const peakBytes = peakResidentBytes(node.pid as number)
  const use = `${megabytes(peakBytes)} of ${megabytes(storage.memory.bytesMax)}`
  verdict.metrics[`${node.name}, peak resident memory`] = use
  verdict.hold(peakBytes <= storage.memory.bytesMax, `${node.name} has used ${use}`)
}
