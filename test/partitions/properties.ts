// What a Dynamo-style store promises under network partitions. Each property has a statement, the schedules for which
// it holds, and a check that runs once a schedule has been played. In the schedules, a list has the values that a
// setting may take, `steps` has the weight of each kind of step, and `ending` lists the kinds that come last.

import { Schedules } from './generator.ts'
import { smallestSide } from './model.ts'
import { REPAIRS, type Settings } from './schedule.ts'
import type { Trial } from './trial.ts'

export interface Property {
  readonly name: string
  readonly statement: string
  readonly schedules: Schedules
  /** Without a check of its own, a property uses the simulator's clients and all its checkers, which see into nodes. */
  readonly check?: (trial: Trial) => void | Promise<void>
  /** The property passes if some schedule fails the check. */
  readonly expectsCounterexample?: boolean
}

const SPLITS = { split: 1, heal: 1 }
const OUTAGES = { ...SPLITS, isolate: 1, kill: 1, 'power-cut': 1, restart: 4 }
const ALL_FAULTS = { ...OUTAGES, heal: 6, restart: 6, cut: 2, wait: 2 }
/** Each side of a split has W nodes, so it accepts every write. */
const ALWAYS_WRITABLE = {
  sloppy: [true],
  w: [2, 1],
  where: ({ nodes, w }: Settings) => Number(w) <= smallestSide(nodes),
}

const quorumsOverlap = ({ n, r, w }: Settings): boolean => Number(r) + Number(w) > n

function readsSeeAcknowledgedWrites(trial: Trial): void {
  for (const read of trial.reads)
    for (const put of read.after) trial.expect(read.items.includes(put.item), `read ${read.name} sees put ${put.name}`)
}

async function replicasConverge(trial: Trial): Promise<void> {
  await trial.heal()
  await trial.expectOnAllReplicas(trial.acknowledged)
}

async function lostCopyReturns(trial: Trial): Promise<void> {
  const [replica = ''] = trial.cluster.primaries
  trial.expect(await trial.cluster.loseCopy(replica), `${replica} has a copy to lose`)
  await trial.expectOnAllReplicas(trial.acknowledged)
}

async function deletedValuesAreGone(trial: Trial): Promise<void> {
  const { values } = await trial.readAll()
  for (const value of trial.deleted) trial.expect(!values.includes(value), `[${value}] stays deleted`)
}

export const PROPERTIES: readonly Property[] = [
  {
    name: 'quorums',
    statement: 'With R + W > N and no fallbacks, a read sees every acknowledged write',
    schedules: new Schedules({
      where: quorumsOverlap,
      n: [3, 3, 3, 3, 2, 4],
      r: [2, 2, 2, 1, 3],
      w: [2, 2, 2, 1, 3],
      // Repairs would soon hide a read that asks too few replicas.
      repairs: [[], [], REPAIRS],
      sloppy: [false],
      steps: { put: 8, get: 16, ...ALL_FAULTS },
      length: 14,
      ending: ['heal', 'split', 'put', 'get', 'get', 'get', 'heal', 'get', 'get'],
      overlaps: 0.4,
    }),
    check: readsSeeAcknowledgedWrites,
  },
  {
    name: 'stale-reads',
    statement: 'With R + W ≤ N, some read misses an acknowledged write',
    schedules: new Schedules({
      where: (settings) => !quorumsOverlap(settings),
      sloppy: [false],
      steps: { put: 2, get: 6, ...SPLITS },
      length: 6,
    }),
    check: readsSeeAcknowledgedWrites,
    expectsCounterexample: true,
  },
  {
    name: 'sloppy-quorums',
    statement: 'Each side that has W nodes accepts sloppy writes, and no smaller side does',
    schedules: new Schedules({ sloppy: [true], steps: { put: 10, ...OUTAGES } }),
    check(trial) {
      for (const { name, side, version } of trial.puts) {
        if (side.length >= Number(trial.schedule.w)) trial.expect(version !== null, `put ${name} succeeds`)
        else trial.expect(version === null, `put ${name} fails`)
      }
    },
  },
  {
    name: 'strict-writes',
    statement: 'With R + W > N, a write is strict on a side that has W of its replicas, and sloppy on any other',
    schedules: new Schedules({
      where: quorumsOverlap,
      // Only in a larger cluster can a side have a fallback beside W replicas.
      nodes: [5, 5, 5, 4, 3],
      sloppy: [true],
      steps: { put: 10, ...OUTAGES },
    }),
    check(trial) {
      for (const { name, side, guarantee } of trial.acknowledged) {
        const expected = trial.primariesIn(side) >= Number(trial.schedule.w) ? 'strict' : 'sloppy'
        if (guarantee !== null) trial.expect(guarantee === expected, `put ${name} is ${expected}, not ${guarantee}`)
      }
    },
  },
  {
    name: 'siblings',
    statement: 'Writes on the two sides become siblings, and a write with their context replaces them all',
    schedules: new Schedules({ ...ALWAYS_WRITABLE, steps: { put: 5, get: 5, ...SPLITS } }),
    async check(trial) {
      await trial.healAndRepair()
      const { values, context } = await trial.readAll()
      const replaced = trial.puts.flatMap((put) => put.replaces)
      for (const { value } of trial.puts) {
        if (replaced.includes(value)) trial.expect(!values.includes(value), `[${value}] is replaced`)
        else trial.expect(values.includes(value), `[${value}] is a sibling`)
      }
      await trial.cluster.put('node-1', 'merged', context)
      trial.expect((await trial.readAll()).values.join() === 'merged', 'only the merged value is left')
    },
  },
  {
    name: 'read-repair',
    statement: 'After healing, read repair alone brings together the replicas that a read asks',
    schedules: new Schedules({ repairs: [['readRepair']], w: [1, 2], steps: { put: 8, ...OUTAGES }, length: 6 }),
    async check(trial) {
      await trial.heal()
      await trial.readAll()
      await trial.expectOnAllReplicas(trial.acknowledged)
    },
  },
  {
    name: 'hinted-handoff',
    statement: 'After healing, hinted handoff alone brings every sloppy write to all its replicas',
    schedules: new Schedules({
      ...ALWAYS_WRITABLE,
      repairs: [['handoff']],
      steps: { put: 4, wait: 2, heal: 1 },
      length: 6,
      overlaps: 0.4,
    }),
    check: replicasConverge,
  },
  {
    name: 'anti-entropy',
    statement: 'After healing, anti-entropy alone brings the replicas together',
    schedules: new Schedules({ repairs: [['antiEntropy']], w: [1, 2], steps: { put: 8, ...OUTAGES }, length: 6 }),
    check: replicasConverge,
  },
  {
    name: 'merkle-trees',
    statement: 'Merkle trees restore a key that a replica has silently lost',
    schedules: new Schedules({ ...ALWAYS_WRITABLE, steps: { put: 4, ...SPLITS }, length: 4, longTtl: 0.4 }),
    async check(trial) {
      if (trial.puts.length === 0) return
      await trial.healAndRepair()
      await lostCopyReturns(trial)
    },
  },
  {
    name: 'steady-expiry',
    statement: 'Merkle trees restore a lost key while other keys of its partition keep expiring',
    schedules: new Schedules({ ...ALWAYS_WRITABLE, steps: { put: 4, ...SPLITS }, length: 4, longTtl: 0.4 }),
    async check(trial) {
      if (trial.puts.length === 0) return
      await trial.healAndRepair()
      await trial.duringExpiry(() => lostCopyReturns(trial))
    },
  },
  {
    name: 'deletes',
    statement: 'What was deleted stays deleted, even if a replica missed the delete',
    schedules: new Schedules({
      r: [1, 2],
      w: [1, 2],
      steps: { put: 8, delete: 10, ...ALL_FAULTS },
      ending: ['heal', 'put', 'wait', 'split', 'delete'],
      overlaps: 0.4,
    }),
    async check(trial) {
      // This gives the nodes time to purge a tombstone too early.
      await trial.cluster.sleep(3000)
      // Repairs would hide such a purge. But a sloppy delete may need them, because only fallbacks may have it.
      if (!trial.schedule.sloppy) await trial.beforeRepair(() => deletedValuesAreGone(trial))
      await trial.healAndRepair()
      await deletedValuesAreGone(trial)
    },
  },
  {
    name: 'durability',
    statement: 'A power cut of all nodes loses no acknowledged write',
    schedules: new Schedules({
      // With few replicas, a side often has none, and its writes exist only as hints.
      n: [3, 3, 2, 1],
      w: [1, 2],
      sloppy: [false, true, true],
      steps: { put: 20, get: 4, ...ALL_FAULTS },
      length: 10,
      ending: ['split', 'put', 'put'],
      overlaps: 0.4,
    }),
    async check(trial) {
      await trial.cutAllPower()
      await trial.healAndRepair()
      const { items } = await trial.readAll()
      for (const put of trial.acknowledged) trial.expect(items.includes(put.item), `put ${put.name} survives`)
    },
  },
  {
    name: 'atomic',
    statement: 'In an atomic bucket, only a side with a majority of the replicas answers, and its count is exact',
    schedules: new Schedules({
      conflict: ['atomic'],
      r: ['quorum'],
      w: ['quorum'],
      sloppy: [false],
      repairs: [[], [], REPAIRS],
      steps: { increment: 3, get: 5, isolate: 1, split: 2, heal: 4 },
      length: 14,
    }),
    check(trial) {
      let count = 0
      for (const { name, kind, side, sum } of trial.sums) {
        const hasMajority = trial.primariesIn(side) > trial.cluster.primaries.length / 2
        if (hasMajority && kind === 'increment') count++
        if (hasMajority) trial.expect(sum === count, `${kind} ${name} returns ${count}`)
        else trial.expect(sum === null, `${kind} ${name} fails`)
      }
    },
  },
  {
    name: 'conditions',
    statement:
      'Of the writes with one condition at most one passes, and only on a side with a majority of the replicas',
    schedules: new Schedules({
      conflict: ['siblings', 'lww'],
      r: ['quorum', 1],
      w: ['quorum'],
      sloppy: [true],
      steps: { race: 6, put: 1, ...OUTAGES, heal: 4 },
      length: 10,
    }),
    check(trial) {
      const passed = trial.races.flatMap(({ etag, winners }) => winners.map(() => etag))
      trial.expect(new Set(passed).size === passed.length, 'no condition passes twice')
      for (const { name, side, winners } of trial.races) {
        const isInMinority = trial.primariesIn(side) <= trial.cluster.primaries.length / 2
        if (isInMinority) trial.expect(!winners.some((node) => side.includes(node)), `race ${name} fails on its side`)
      }
    },
  },
  {
    name: 'counters',
    statement: 'Each side that has a replica of a counter keeps counting, and the sides add up',
    schedules: new Schedules({ conflict: ['counter'], sloppy: [true], steps: { increment: 6, ...SPLITS }, length: 8 }),
    async check(trial) {
      const counted = trial.sums.filter(({ side }) => trial.primariesIn(side) > 0)
      for (const { name, sum } of counted) trial.expect(sum !== null, `increment ${name} succeeds`)
      await trial.healAndRepair()
      const [total = '{"value":0}'] = (await trial.readAll()).values
      trial.expect(total.trim() === `{"value":${counted.length}}`, `the sum is ${counted.length}`)
    },
  },
  {
    name: 'monotonic-reads',
    statement: 'A strict read leaves what it returns on a quorum, so no later strict read goes back',
    schedules: new Schedules({
      nodes: [3, 4],
      n: [3],
      r: [2],
      w: [2],
      repairs: [['readRepair']],
      steps: { put: 3, get: 6, split: 1, heal: 3 },
      length: 40,
      overlaps: 0.5,
    }),
  },
  {
    name: 'failed-writes',
    statement: 'A write that is reported as not applied never appears',
    schedules: new Schedules({
      nodes: [3, 4],
      n: [1, 2],
      sloppy: [false],
      steps: { put: 8, get: 2, cut: 6, split: 1, heal: 3 },
      length: 40,
      overlaps: 0.8,
    }),
  },
  {
    name: 'guarantees',
    statement: 'With any settings, no schedule breaks a guarantee that the simulator checks',
    schedules: new Schedules({
      nodes: [3, 4, 4, 4, 5, 5, 5, 7],
      n: [3, 3, 3, 1, 2, 4, 5],
      r: ['quorum', 'quorum', 1, 2, 'one', 'all'],
      w: ['quorum', 'quorum', 1, 2, 'one', 'all'],
      conflict: ['siblings', 'lww'],
      repairs: [REPAIRS, REPAIRS, ...REPAIRS.map((off) => REPAIRS.filter((repair) => repair !== off))],
      steps: { put: 12, get: 18, delete: 5, burst: 5, retry: 5, ...ALL_FAULTS, split: 2 },
      length: 60,
      keys: ['k0', 'k1'],
      overlaps: 0.4,
    }),
  },
]
