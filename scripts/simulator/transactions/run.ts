// Runs one seed with transactions: clients mix them with single operations, commands and listings on groups of three keys,
// while the ordinary faults come and go and ambushes hit their commands. Some seeds clear the bucket meanwhile. Afterwards
// no lock may remain, transactions must succeed, also in a crowd, and each group's history must be strictly serializable (G25).
// Other clients take snapshots all the while (`snapshots.ts`).

import { isLocked } from '../../../src/extensions/atomic/model/register.ts'
import { decodeRecord } from '../../../src/core/causality/record-encoding.ts'
import { invariant } from '../../../src/errors.ts'
import { ask } from '../../../src/simulator/clients/ask.ts'
import { Ambushes } from '../atomic/ambushes.ts'
import { AtomicClient } from '../atomic/client.ts'
import type { AtomicKey } from '../atomic/commands.ts'
import { ATOMIC_BUCKET } from '../../../src/simulator/plans/seed-plan.ts'
import type { Interval } from '../checkers/atomic/serial-order.ts'
import { watchSnapshotBounds } from '../checkers/atomic/snapshot-bounds.ts'
import { asSent } from '../checkers/atomic/snapshots.ts'
import { type Transaction, whyNotSerializable } from '../checkers/atomic/strict-serializability.ts'
import { type RunOptions, runSeed, type SeedResult, type Stage } from '../../../src/simulator/run.ts'
import type { Host } from '../../../src/simulator/simulated-cluster.ts'
import { CLEARING } from '../../../src/simulator/evidence/stability.ts'
import { wait } from '../../../src/simulator/machines/virtual-clock.ts'
import { tally, type World } from '../../../src/simulator/world.ts'
import { CommandAmbushes, type Script, SCRIPTS } from './ambushes.ts'
import { TransactionClient } from './client.ts'
import { Crowd } from './crowd.ts'
import { Group } from './group.ts'
import { ambushRateOf, isCleared, transactionPlanOf, wideKeysOf } from './plan.ts'
import { checkAbandonedQueue, checkLongQueue } from './progress.ts'
import { SnapshotAmbushes } from './snapshot-ambushes.ts'
import { runSnapshotScripts } from './snapshot-scripts.ts'
import { SnapshotWorkload } from './snapshots.ts'

const CLIENTS = 9
/** The crowd that meets the faults. */
const CROWD = { callers: 10, timeoutMs: 150, activeMs: 300 }
/** A wide crowd works all the time, but with pauses, because each of its transactions is thousands of commands. */
const WIDE_CROWD = { callers: 2, timeoutMs: 2000, pauseMs: 500 }
/** How many clients take snapshots, and their mean pause. One more does so only during the crowd. */
const SNAPSHOTS = { clients: 2, pauseMs: 450, pauseInCrowdMs: 60 }
/** How many groups are in use at a time. */
const GROUPS = 4
const ACTIVE_MS = 3000
/** The ordinary faults begin after this time, because few transactions get far enough for an ambush during them. */
const CALM_MS = 1000
const RIVAL_TIMEOUT_MS = 40
const AMBUSH_PAUSE_MS = 1500
/** Faults that have not ended by then are cleared. */
const FAULTS_END_MS = 60_000
const CLEAR_MS_MAX = 2000
/** How long a lock may outlast the faults although nobody asks for its key. */
const LOCK_MS_MAX = 5000
const TIMEOUT_MS = 1000

export async function runTransactionSeed(seed: number, options: RunOptions = {}): Promise<SeedResult> {
  const workload = new Workload()
  const result = await runSeed(seed, {
    ...options,
    plan: transactionPlanOf(seed),
    work: (stage) => workload.work(stage),
    afterwards: ({ world }) => workload.finish(world),
  })
  return { ...result, operationCount: workload.operationCount }
}

class Workload {
  operationCount = 0
  readonly #groups = Array.from({ length: GROUPS }, (_, number) => new Group(number))
  readonly #current = [...this.#groups]
  /** The clears that have or may have taken effect. `end` is infinite unless one is acknowledged. */
  readonly #clears = new Set<Interval>()
  #ambushes: CommandAmbushes | null = null
  #crowd: Crowd | null = null
  #snapshots: SnapshotWorkload | null = null
  #snapshotAmbushes: SnapshotAmbushes | null = null

  async work({ world, faults }: Stage): Promise<void> {
    const { time } = world.cluster
    const until = time.now + ACTIVE_MS
    const isOver = (): boolean => time.now >= until
    const rival = this.#clientOf(world, 'rival')
    const ambushes = new CommandAmbushes(world, faults.operator, ambushRateOf(world.plan.seed), async (anchor) => {
      const group = this.#groups.find(({ prefix }) => anchor.startsWith(prefix))
      for (const key of group?.keys.filter(({ name }) => name > anchor) ?? [])
        if (!(await rival.operate(key, () => world.cluster.serving, { op: 'increment', timeoutMs: RIVAL_TIMEOUT_MS })))
          return
    })
    this.#ambushes = ambushes
    watchSnapshotBounds(world)
    const snapshotAmbushes = new SnapshotAmbushes(world, faults.operator)
    const snapshots = new SnapshotWorkload(world, this.#groups)
    this.#snapshots = snapshots
    this.#snapshotAmbushes = snapshotAmbushes
    const ambushVotes = async (): Promise<void> => {
      const client = this.#clientOf(world, 'ambusher')
      const onVotes = new Ambushes(world, faults, client)
      const pause = (): Promise<void> =>
        wait(time, Math.min(until - time.now, client.random.exponential(AMBUSH_PAUSE_MS)))
      for (await pause(); !isOver(); await pause()) await onVotes.run(client.random.pick(this.#groupAt(0).keys))
    }
    const disturb = (): Promise<unknown> => Promise.all([ambushVotes(), faults.run(isOver)])
    const all = Array.from({ length: CLIENTS }, (_, i) => this.#runClient(world, `client-${i}`, isOver))
    all.push(...SCRIPTS.map((script) => this.#runScript(world, ambushes, script)))
    for (let i = 0; i < SNAPSHOTS.clients; i++) all.push(snapshots.run(`taker${i}`, SNAPSHOTS.pauseMs, isOver))
    snapshots.readAfterPurge(this.#newGroup(), new TransactionClient(world, this.#clientOf(world, 'purged')))
    const wideKeys = wideKeysOf(world.plan.seed)
    if (wideKeys !== null) all.push(this.#runWideCrowd(world, ambushes, wideKeys, isOver))
    // A clear would reset the counters of a crowd.
    else all.push(isCleared(world.plan) ? this.#clearTwice(world, ambushes) : this.#runCrowd(world, snapshots))
    await time.runToCompletion(Promise.all([...all, wait(time, CALM_MS).then(disturb)]), ACTIVE_MS + FAULTS_END_MS)
    ambushes.end()
    snapshotAmbushes.end()
  }

  /** A clear removes the idempotency keys too, so no client retries across one. */
  #clientOf(world: World, name: string): AtomicClient {
    return new AtomicClient(world, name, (start) => this.#clears.values().every(({ end }) => end < start))
  }

  async #runClient(world: World, name: string, isOver: () => boolean): Promise<void> {
    const { cluster, plan } = world
    const singles = this.#clientOf(world, name)
    const client = new TransactionClient(world, singles)
    const { random } = singles
    while (!isOver()) {
      await wait(cluster.time, random.exponential(plan.meanThinkMs / 2))
      this.operationCount++
      const group = this.#groupAt(random.integer(0, GROUPS))
      const key = random.pick(group.keys)
      if (random.chance(0.65)) {
        const last = await client.transact(group)
        // These race with the release of the keys.
        if (random.chance(0.15)) await client.list(group)
        else if (random.chance(0.4)) await singles.operate(last, () => cluster.serving, { op: 'get', timeoutMs: 400 })
      } else if (random.chance(0.2)) await singles.commands(key, false)
      else await singles.operate(key, () => cluster.serving)
    }
  }

  async #runCrowd(world: World, snapshots: SnapshotWorkload): Promise<void> {
    const { time, random } = world.cluster
    const crowd = new Crowd(world, 'crowd')
    this.#crowd = crowd
    await wait(time, random.fork('start of the crowd').next() * (ACTIVE_MS - CROWD.activeMs))
    const until = time.now + CROWD.activeMs
    const isOver = (): boolean => time.now >= until
    await Promise.all([
      crowd.run(CROWD.callers, CROWD.timeoutMs, isOver),
      snapshots.run('in-crowd', SNAPSHOTS.pauseInCrowdMs, isOver),
    ])
  }

  async #runWideCrowd(world: World, ambushes: CommandAmbushes, keys: number, isOver: () => boolean): Promise<void> {
    const { cluster, operations } = world
    const random = cluster.random.fork('wide crowd')
    const crowd = new Crowd(world, 'wide', keys - 1)
    this.#crowd = crowd
    ambushes.spare('wide-', keys)
    const anyHost = (): Host | undefined => random.shuffle(cluster.serving)[0]
    const repeat = async (kind: string, call: () => Promise<boolean>): Promise<void> => {
      while (!isOver()) {
        tally(operations, `atomic wide ${kind} ${(await call()) ? 'committed' : 'failed'}`)
        await wait(cluster.time, random.exponential(WIDE_CROWD.pauseMs))
      }
    }
    const callers = Array.from({ length: WIDE_CROWD.callers }, (_, caller) =>
      repeat('write', () => crowd.add(caller, anyHost(), WIDE_CROWD.timeoutMs)),
    )
    await Promise.all([...callers, repeat('read', () => crowd.audit(anyHost()))])
  }

  /** Each seed runs one of the checks of progress. */
  async #checkCrowds(world: World): Promise<void> {
    if (this.#crowd !== null && wideKeysOf(world.plan.seed) !== null) await checkWideCommit(world, this.#crowd)
    await this.#crowd?.checkCounters()
    const check = world.plan.seed % 2 === 0 ? checkLongQueue : checkAbandonedQueue
    if (this.#ambushes !== null) await check(world, this.#ambushes)
  }

  async #runScript(world: World, ambushes: CommandAmbushes, script: Script): Promise<void> {
    const group = this.#newGroup()
    const client = this.#clientOf(world, `scripted-${group.prefix}`)
    ambushes.follow(
      script,
      group.keys.map(({ name }) => name),
    )
    await new TransactionClient(world, client).onEveryKey(group, script.op, TIMEOUT_MS, script.isProgram && 'program')
    for (const key of group.keys.toReversed())
      await client.operate(key, () => world.cluster.serving, { op: 'get', timeoutMs: 400 })
  }

  async #runSnapshotScripts(world: World, snapshots: SnapshotWorkload): Promise<void> {
    const commandAmbushes = this.#ambushes
    const snapshotAmbushes = this.#snapshotAmbushes
    invariant(commandAmbushes !== null && snapshotAmbushes !== null, 'the workload has run')
    const client = this.#clientOf(world, 'snapshot-scripts')
    const groups = [this.#newGroup(), this.#newGroup()] as const
    await runSnapshotScripts({ world, client, snapshots, commandAmbushes, snapshotAmbushes, groups })
    commandAmbushes.end()
    snapshotAmbushes.end()
  }

  #groupAt(place: number): Group {
    const group = this.#current[place] as Group
    if (!group.isFull) return group
    const next = this.#newGroup()
    this.#current[place] = next
    return next
  }

  #newGroup(): Group {
    const group = new Group(this.#groups.length)
    this.#groups.push(group)
    return group
  }

  /**
   * The first clear comes while a coordinator waits for the reply to a decision whose write has been read. The
   * transaction must not apply again in the next generation. The second clear comes at a random time.
   */
  async #clearTwice(world: World, ambushes: CommandAmbushes): Promise<void> {
    const { cluster } = world
    const client = this.#clientOf(world, 'clearer')
    const pause = (): Promise<void> => wait(cluster.time, client.random.next() * (ACTIVE_MS / 2))
    const clear = (): Promise<void> => this.#clear(world, client.random.shuffle(cluster.serving)[0])
    const group = this.#newGroup()
    const anchor = group.keys[0] as AtomicKey
    ambushes.afterDecisionAt(anchor.name, async () => {
      await client.operate(anchor, () => cluster.serving, { op: 'get', timeoutMs: 100 })
      await clear()
    })
    await pause()
    await new TransactionClient(world, client).onEveryKey(group, 'increment', TIMEOUT_MS)
    await pause()
    await clear()
  }

  async #clear(world: World, host: Host | undefined): Promise<void> {
    const { cluster, operations, stability, trace } = world
    const clear = { start: cluster.time.stamp(), end: Infinity }
    this.#clears.add(clear)
    stability.begin(CLEARING)
    const outcome = await ask(world, host, CLEAR_MS_MAX, (_front, node) => node.clearBucket(ATOMIC_BUCKET))
    stability.end(CLEARING)
    const type = outcome?.type ?? 'broken'
    tally(operations, `atomic clearBucket ${type}`)
    trace(`clear since ${clear.start.toFixed(2)} through ${host?.name}: ${type}`)
    if (type === 'deleted') clear.end = cluster.time.stamp()
    else if (type !== 'unconfirmed' && type !== 'broken') this.#clears.delete(clear)
  }

  async finish(world: World): Promise<void> {
    const { cluster, violations, isWatched } = world
    const snapshots = this.#snapshots
    invariant(snapshots !== null, 'the workload has run')
    await cluster.time.runToCompletion(snapshots.awaitReaders())
    await checkNoLockRemains(world)
    await cluster.time.runToCompletion(this.#runSnapshotScripts(world, snapshots))
    const useAgain = async (group: Group): Promise<void> => {
      const client = new TransactionClient(world, this.#clientOf(world, `final-${group.prefix}`))
      for (const op of ['get', 'increment'] as const) {
        let isAnswered = false
        for (let left = 3; left > 0 && !isAnswered; left--) isAnswered = await client.onEveryKey(group, op, TIMEOUT_MS)
        if (!isAnswered) violations.add('G25', `a transaction on ${group.prefix}* fails after all faults have ended`)
      }
      await client.list(group)
    }
    await cluster.time.runToCompletion(Promise.all(this.#groups.map(useAgain)))
    await cluster.time.runToCompletion(snapshots.checkAtRest())
    await cluster.time.runToCompletion(this.#checkCrowds(world))
    await checkNoLockRemains(world)
    const clearsOf = ({ keys }: Group): Transaction[] => [...this.#clears].map((clear) => clearOf(keys, clear))
    for (const group of this.#groups) {
      const { prefix, history } = group
      const why = isWatched ? whyNotSerializable([...history, ...clearsOf(group)]) : null
      for (const _ of history) violations.judges('G25 strict serializability')
      if (why !== null) violations.add('G25', `the history of ${prefix}* is not strictly serializable: ${why}`)
    }
    snapshots.judge((group) => clearsOf(group).map(asSent), this.#crowd)
    await snapshots.checkUnused()
  }
}

/** A clear changes the revision of an absent key too. */
function clearOf(keys: readonly AtomicKey[], { start, end }: Interval): Transaction {
  const parts = keys.map(
    ({ name }) => ({ key: name, call: { op: 'put-and-delete' }, answer: { isMet: true } }) as const,
  )
  return { parts, start, end, outcome: end === Infinity ? 'unknown' : 'committed' }
}

async function checkWideCommit({ cluster, violations }: World, crowd: Crowd): Promise<void> {
  for (let left = 3; left > 0; left--) if (await crowd.add(0, cluster.serving[0], WIDE_CROWD.timeoutMs)) return
  violations.add('G25', 'a wide transaction fails after all faults have ended')
}

async function checkNoLockRemains({ cluster, violations }: World): Promise<void> {
  const { time } = cluster
  const locked = (): string[] => cluster.hosts.flatMap(lockedOn)
  for (const until = time.now + LOCK_MS_MAX; locked().length > 0 && time.now < until;) await time.runFor(100)
  violations.judges('G25 locks at rest')
  if (locked().length > 0) violations.add('G25', `locks remain at rest: ${locked().join(', ')}`)
}

function lockedOn({ name, node }: Host): string[] {
  const memtable = node?.components?.storage.memtable
  const entries = [...(memtable?.partitions() ?? [])].flatMap((partition) => [
    ...(memtable?.scan(partition, null) ?? []),
  ])
  return entries
    .filter(({ bytes }) => decodeRecord(bytes).versions.some(({ content }) => content && isLocked(content.bytes)))
    .map(({ key }) => `${key} on ${name}`)
}
