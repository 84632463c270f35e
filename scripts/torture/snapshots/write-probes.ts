// Measures how long a fault during a snapshot holds up writes.
//
// A dead or paused member and a busy machine also delay writes, with or without a snapshot. So each node is sent the same
// writes for a control bucket that the snapshot does not cover. The nodes also report how long they have held their replies.

import { setTimeout as delay } from 'node:timers/promises'
import type { SnapshotsJson } from '../../harness/cluster.ts'
import { type CallOptions, kvPath } from '../../harness/http-client.ts'
import { type RunningLoad, startLoad } from '../../harness/load/loop.ts'
import type { NodeProcess } from '../../harness/node-process.ts'
import { until } from '../../harness/waiting.ts'
import { BUCKET } from './accounts.ts'
import { PROGRESS_WITHIN_MS, type Stage } from './stage.ts'

export const CONTROL_BUCKET = 'control'
const HELD_UP_MS_MAX = 500
/** A coordinator makes up to three tries, and each may hold up writes. */
const OBSERVED_MS = 1500
const PAUSE_MS = 50
const KEYS_PER_PROBE = 16
const ZERO: CallOptions = { body: '0', headers: { 'content-type': 'application/json' } }

/** One writer, which uses one node and keys of its own. */
interface Probe {
  readonly node: NodeProcess
  readonly bucket: string
  /** When its latest acknowledged write began. */
  lastBeganAt: number
  /** When the first write after that one began. A failed write does not end the wait. */
  waitsSince: number | null
  longestMs: number
}

export class WriteProbes implements AsyncDisposable {
  readonly #stage: Stage
  readonly #before: ReadonlyMap<NodeProcess, SnapshotsJson>
  readonly #probes: readonly Probe[]
  readonly #load: RunningLoad

  private constructor(stage: Stage, before: ReadonlyMap<NodeProcess, SnapshotsJson>) {
    this.#stage = stage
    this.#before = before
    this.#probes = stage.cluster.nodes.flatMap((node) =>
      [BUCKET, CONTROL_BUCKET].map((bucket) => ({ node, bucket, lastBeganAt: 0, waitsSince: null, longestMs: 0 })),
    )
    this.#load = startLoad(this.#probes.length, { pauseMs: PAUSE_MS }, ({ caller, index }) =>
      this.#write(this.#probes[caller] as Probe, `probe-${caller}-${index % KEYS_PER_PROBE}`),
    )
  }

  static async start(stage: Stage): Promise<WriteProbes> {
    const { cluster } = stage
    const before = await Promise.all(cluster.nodes.map(async (node) => [node, await cluster.snapshots(node)] as const))
    return new WriteProbes(stage, new Map(before))
  }

  async #write(probe: Probe, key: string): Promise<void> {
    const beganAt = performance.now()
    probe.waitsSince ??= beganAt
    const answer = await this.#stage.cluster.http.tryCall(probe.node.url, 'PUT', kvPath(probe.bucket, key), ZERO)
    if (answer === null || answer.status >= 300) return
    probe.longestMs = Math.max(probe.longestMs, performance.now() - probe.waitsSince)
    probe.lastBeganAt = beganAt
    probe.waitsSince = null
  }

  /** Call right after the fault, and end the fault only afterwards. The survivors must take writes while it lasts. */
  async judge(fault: string, survivors: readonly NodeProcess[]): Promise<void> {
    const { short, verdict, printStatus } = this.#stage
    const probes = this.#probes.filter(({ node }) => survivors.includes(node))
    await delay(OBSERVED_MS)
    const now = performance.now()
    const haveWritten = (): boolean => probes.every(({ lastBeganAt }) => lastBeganAt >= now)
    await until(`every other node takes writes after ${fault}`, haveWritten, PROGRESS_WITHIN_MS)

    const longestIn = (bucket: string): number =>
      Math.round(Math.max(...probes.filter((probe) => probe.bucket === bucket).map(({ longestMs }) => longestMs)))
    const waitMs = longestIn(BUCKET)
    const controlMs = longestIn(CONTROL_BUCKET)
    const holdMs = Math.round(Math.max(...(await Promise.all(survivors.map((node) => this.#meanHoldMs(node))))))
    this.#recordLongest('longest hold after a fault, ms', holdMs)
    this.#recordLongest('longest wait of a write after a fault, ms', waitMs)
    this.#recordLongest('the same in a bucket without snapshots, ms', controlMs)
    const found = `after ${fault}, a hold took ${holdMs} ms and a write ${waitMs} ms, or ${controlMs} ms in the control bucket`
    printStatus(found)
    const isMet = holdMs <= HELD_UP_MS_MAX && waitMs - controlMs <= HELD_UP_MS_MAX
    if (!short) verdict.latency.expect(isMet, `${found}; a snapshot may add ${HELD_UP_MS_MAX} ms`)
  }

  async #meanHoldMs(node: NodeProcess): Promise<number> {
    const before = this.#before.get(node) as SnapshotsJson
    const after = await this.#stage.cluster.snapshots(node)
    return (after.heldMs - before.heldMs) / Math.max(1, after.holds - before.holds)
  }

  #recordLongest(metric: string, ms: number): void {
    const { metrics } = this.#stage.verdict
    metrics[metric] = Math.max(ms, Number(metrics[metric] ?? 0))
  }

  /** A write to a paused node ends only when that node resumes. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.#load.stop()
  }
}
