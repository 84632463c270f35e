// Snapshots in fixed situations that random ambushes take many seeds to find. They run after the faults, one after the
// other, and are judged like all other snapshots.

import type { AtomicClient } from '../atomic/client.ts'
import type { AtomicKey } from '../atomic/commands.ts'
import { ATOMIC_BUCKET } from '../../../src/simulator/plans/seed-plan.ts'
import type { Host } from '../../../src/simulator/simulated-cluster.ts'
import { routeOf } from '../../../src/simulator/evidence/stability.ts'
import { wait } from '../../../src/simulator/machines/virtual-clock.ts'
import type { World } from '../../../src/simulator/world.ts'
import type { CommandAmbushes } from './ambushes.ts'
import { TransactionClient } from './client.ts'
import type { Group } from './group.ts'
import type { HoldScript, SnapshotAmbushes } from './snapshot-ambushes.ts'
import type { SnapshotWorkload } from './snapshots.ts'

export interface ScriptStage {
  readonly world: World
  readonly client: AtomicClient
  readonly snapshots: SnapshotWorkload
  readonly commandAmbushes: CommandAmbushes
  readonly snapshotAmbushes: SnapshotAmbushes
  /** Nobody else uses these. */
  readonly groups: readonly [Group, Group]
}

/** When the late members mark. A write that is held up has reached all its acceptors after a third of this. */
const LATE_MS = 150
const GAP_MS = 20
const TIMEOUT_MS = 1000

export async function runSnapshotScripts(stage: ScriptStage): Promise<void> {
  await moveDecision(stage)
  const { cluster } = stage.world
  const primaries = primariesOf(stage, firstKeyOf(stage))
  const outsiders = cluster.serving.filter((host) => !primaries.includes(host))
  // If every member has every key, the holder with the latest mark usually has a consistent state by itself.
  if (outsiders.length === 0) return
  const majority = primaries.slice(0, Math.floor(primaries.length / 2) + 1)
  const minority = primaries.slice(majority.length)
  const scripts = [
    () => writeBetweenMarks(stage, majority, { late: outsiders, lost: minority, hasty: [] }),
    () => leaveOneVote(stage, { late: primaries.slice(1), lost: outsiders.slice(0, 1), hasty: [] }),
    () => writeBetweenMarks(stage, majority, { late: outsiders, lost: minority, hasty: majority }),
    () => writeBetweenMarks(stage, majority, { late: outsiders.slice(0, 1), lost: [], hasty: [] }),
  ]
  for (const script of scripts) {
    await script()
    // After a long hold, a member refuses the next one for as long.
    await wait(cluster.time, LATE_MS + GAP_MS)
  }
}

/** A key stays locked while the next transaction moves the decision at its anchor. */
async function moveDecision({
  world,
  client,
  snapshots,
  commandAmbushes,
  groups: [, group],
}: ScriptStage): Promise<void> {
  const transactions = new TransactionClient(world, client)
  const names = group.keys.map(({ name }) => name)
  commandAmbushes.follow({ op: 'put', releases: [null, 'lost-command'] }, names)
  await transactions.onEveryKey(group, 'put', TIMEOUT_MS)
  await transactions.onKeys(group, group.keys.toSpliced(1, 1), 'put', TIMEOUT_MS)
  await snapshots.takeAndRead('moved-decision', group.prefix, world.cluster.serving.slice(0, 1))
}

/**
 * The first key is written after `early` have marked. As soon as a read has found that write, the other keys are written,
 * which reaches the late members before their marks. A snapshot with one of those must have the first too.
 */
async function writeBetweenMarks(
  stage: ScriptStage,
  early: readonly Host[],
  script: Omit<HoldScript, 'lateMs'>,
): Promise<void> {
  const { world, client, snapshots, snapshotAmbushes, groups } = stage
  const { time } = world.cluster
  const first = firstKeyOf(stage)
  const others = groups.flatMap(({ keys }) => keys).filter((key) => key !== first)
  const run = (key: AtomicKey, op: 'get' | 'put', hosts: readonly Host[]): Promise<boolean> =>
    client.operate(key, () => hosts, { op, timeoutMs: TIMEOUT_MS })
  snapshotAmbushes.follow({ ...script, lateMs: LATE_MS })
  const taking = snapshots.takeAndRead('between-marks', 'g', early.slice(0, 1))
  await wait(time, LATE_MS / 10)
  const written = run(first, 'put', primariesOf(stage, first).slice(-1))
  await wait(time, LATE_MS / 3)
  const reads = early.map((host) => run(first, 'get', [host]))
  await Promise.race(reads)
  await Promise.all([taking, written, ...reads, ...others.map((key) => run(key, 'put', script.late))])
}

/** Of the first key's primary replicas, only one has a write at its mark, so their majorities disagree. */
async function leaveOneVote(stage: ScriptStage, script: Omit<HoldScript, 'lateMs'>): Promise<void> {
  const { world, client, snapshots, snapshotAmbushes, groups } = stage
  const { cluster, stability } = world
  const first = firstKeyOf(stage)
  const primaries = primariesOf(stage, first)
  const [, proposer, voter] = primaries
  if (proposer === undefined || voter === undefined) return
  const route = routeOf(voter.name, proposer.name)
  snapshotAmbushes.follow({ ...script, lateMs: LATE_MS })
  const taking = snapshots.takeAndRead('one-vote', groups[0].prefix, primaries)
  await wait(cluster.time, LATE_MS / 3)
  stability.begin(route)
  cluster.network.cut(voter.name, proposer.name)
  const written = client.operate(first, () => [proposer], { op: 'put', timeoutMs: TIMEOUT_MS, ignoresContext: true })
  await wait(cluster.time, LATE_MS)
  cluster.network.heal(voter.name, proposer.name)
  stability.end(route)
  await Promise.all([taking, written])
}

/** It gets no idempotency keys, so a primary replica proposes its writes itself. */
function firstKeyOf({ groups: [group] }: ScriptStage): AtomicKey {
  return group.keys.at(-1) as AtomicKey
}

function primariesOf({ world: { cluster } }: ScriptStage, { name }: AtomicKey): readonly Host[] {
  const names = cluster.serving[0]?.node?.status.place(ATOMIC_BUCKET, name).preferenceList ?? []
  return names.map((primary) => cluster.host(primary))
}
