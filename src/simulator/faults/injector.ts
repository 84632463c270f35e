// Injects faults at random times, choosing a kind and a duration from the seed, and maps each kind to its
// implementation. Every fault is counted, traced and recorded in `evidence/stability.ts`, and every fault ends.

import { race } from '../../errors.ts'
import type { FaultKind } from '../plans/seed-plan.ts'
import { RECONNECT_MS } from '../evidence/stability.ts'
import { wait } from '../machines/virtual-clock.ts'
import type { World } from '../world.ts'
import * as buckets from './bucket-faults.ts'
import * as clocks from './clock-faults.ts'
import { DeletionFaultKind } from './deletion-fault.ts'
import { DestructiveFaultKinds } from './destructive-faults.ts'
import * as disks from './disk-faults.ts'
import * as load from './load-faults.ts'
import type { Losses } from './losses.ts'
import { FaultContext } from './fault-context.ts'
import { attack } from './hostile-peer.ts'
import * as machines from './machine-faults.ts'
import * as members from './member-faults.ts'
import * as network from './network-faults.ts'
import { bridge, isolate, oneWay, ring, split } from './network-shapes.ts'
import type { Operator } from './operator.ts'
import * as processes from './process-faults.ts'
import * as eviction from './eviction-faults.ts'
import { runClone } from './clone-fault.ts'
import * as values from './value-faults.ts'

/** Resolves when the fault has ended. A fault that is not possible right now returns at once and is not counted. */
type Fault = (durationMs: number) => Promise<void>

/**
 * Long enough that the availability checker expects fault-free nodes to serve, whatever happened before. At most one
 * such fault runs per seed.
 */
const LONG_MS = RECONNECT_MS + 1000
/** Added to the faults that are conditions rather than events, so that other faults happen during them. */
const LASTING_MS = 2000

/**
 * Almost any concurrent fault prevents or excuses what these kinds test. So the first of each in a seed runs alone:
 * earlier faults get some time to end, and no new ones start.
 */
const FIRST_RUN_EXCLUSIVE: ReadonlySet<FaultKind> = new Set([
  'long-split',
  'clone',
  'missed-eviction',
  'forgetful-quorum',
  'remove',
])
const CALMING_MS_MAX = 2000

export class FaultInjector {
  readonly deletions: DeletionFaultKind
  readonly losses: Losses
  readonly operator: Operator
  readonly context: FaultContext
  readonly #faults: Readonly<Record<FaultKind, Fault>>

  constructor(world: World) {
    const { stability } = world
    this.context = new FaultContext(world)
    this.losses = this.context.losses
    this.operator = this.context.operator
    this.deletions = new DeletionFaultKind(this.context)
    this.#faults = faultsWith(this.context, this.deletions)
    // If a host crashes again before it serves, that counts as the same outage.
    const down = new Set<string>()
    world.cluster.onEnd.push(({ name }) => {
      if (!down.has(name)) stability.begin(name)
      down.add(name)
    })
    world.cluster.onServing.push(({ name }) => {
      if (down.delete(name)) stability.end(name)
      else stability.disturb(name)
    })
  }

  get count(): number {
    return this.context.count
  }

  /** Injects faults until `until` returns true, and resolves when the last one has ended. */
  async run(until: () => boolean): Promise<void> {
    const { world, time } = this.context
    const when = world.cluster.random.fork('times of faults')
    const notYetAlone = new Set(FIRST_RUN_EXCLUSIVE)
    const running = new Set<Promise<void>>()
    for (let number = 0; !until(); number++) {
      await wait(time, when.exponential(world.plan.meanFaultIntervalMs))
      if (until()) break
      if (world.leftOut.faults.has(number)) continue
      this.context.begin(number)
      world.begun.faults.add(number)
      // If the chosen kind is not possible right now, try another.
      for (let attempt = 0, before = this.count; attempt < 5 && this.count === before; attempt++) {
        const kind = this.context.random.pick(world.plan.faults)
        if (kind === 'long-split' && world.faults.has(kind)) continue
        const isAlone = notYetAlone.delete(kind)
        if (isAlone) await race([Promise.all(running), wait(time, CALMING_MS_MAX)])
        const fault = this.#inject(kind)
        running.add(fault)
        void fault.then(() => running.delete(fault))
        if (isAlone) await fault
      }
    }
    await Promise.all(running)
  }

  async #inject(kind: FaultKind): Promise<void> {
    const { world, random } = this.context
    const durationMs = 50 + random.exponential(world.plan.meanFaultDurationMs)
    return this.#faults[kind](durationMs)
  }
}

function faultsWith(context: FaultContext, deletions: DeletionFaultKind): Readonly<Record<FaultKind, Fault>> {
  const destructive = new DestructiveFaultKinds(context)
  const lossy = { dropFrame: 0.02, duplicateFrame: 0.05, reorderFrame: 0.05, delayMsMax: 80 }
  return {
    kill: (ms) => processes.down(context, 'kill', ms),
    'power-cut': (ms) => processes.down(context, 'power-cut', ms),
    'graceful-stop': (ms) => processes.stop(context, ms),
    'restart-all': () => processes.restartAll(context),
    'forgetful-quorum': () => processes.forgetfulQuorum(context),
    pause: (ms) => processes.pause(context, ms),
    'pause-before-send': (ms) => processes.beforeSend(context, 'pause-before-send', ms),
    'kill-before-send': (ms) => processes.beforeSend(context, 'kill-before-send', ms),
    'slow-node': (ms) => processes.slow(context, 'slow-node', 50, ms),
    'slow-member': (ms) => processes.slow(context, 'slow-member', 250, LASTING_MS + ms),
    'machine-crash': (ms) => machines.crash(context, ms),
    'machine-isolation': (ms) => machines.isolate(context, ms),
    'repair-now': () => processes.repairNow(context),

    'clock-jump': (ms) => clocks.stepOne(context, 'clock-jump', ms),
    'clock-step': (ms) => clocks.stepOne(context, 'clock-step', ms),
    'all-clocks-step': (ms) => clocks.stepAll(context, ms),

    isolate: (ms) => network.cut(context, 'isolate', isolate, ms),
    split: (ms) => network.cut(context, 'split', split, ms),
    'long-split': () => network.isolatePrimaries(context, LONG_MS),
    ring: (ms) => network.cut(context, 'ring', ring, ms),
    bridge: (ms) => network.cut(context, 'bridge', bridge, ms),
    'one-way': (ms) => network.cut(context, 'one-way', oneWay, ms),
    flapping: (ms) => network.flap(context, ms),
    'slow-link': (ms) => network.slowLink(context, ms),
    'lossy-network': (ms) => network.lossy(context, 'lossy-network', lossy, ms),
    duplicates: (ms) => network.lossy(context, 'duplicates', { duplicateFrame: 0.3, delayMsMax: 2 }, ms),
    resets: (ms) => network.lossy(context, 'resets', { reset: 0.01 }, ms),
    'corrupted-bytes': (ms) => network.lossy(context, 'corrupted-bytes', { corruption: 0.02 }, ms),
    'refused-connections': (ms) => network.lossy(context, 'refused-connections', { refuse: 0.5, reset: 0.003 }, ms),
    'broken-link': () => network.breakLink(context),
    fragments: (ms) => network.fragments(context, ms),
    'impaired-links': (ms) => network.impair(context, ms),
    'hostile-peer': () => attack(context),

    'slow-disk': (ms) => disks.slow(context, ms),
    'failed-sync': (ms) => disks.failSync(context, ms),
    'full-disk': (ms) => disks.fill(context, ms),
    'filling-disks': (ms) => disks.fillByWrites(context, LASTING_MS + ms),
    'crash-at-io': (ms) => disks.crashAtIo(context, ms),

    wipe: (ms) => destructive.wipe(ms),
    'bit-rot': (ms) => destructive.rot(ms),
    'misdirected-write': (ms) => destructive.misdirect(ms),
    'failed-read': (ms) => destructive.failReads(ms),
    'lost-record': () => destructive.loseRecord(),
    'old-disk': (ms) => destructive.oldDisk(ms),
    clone: () => runClone(context),

    'value-rot': (ms) => values.rot(context, ms),
    'value-file-loss': (ms) => values.loseFile(context, ms),
    'value-placement': () => values.place(context),
    'slow-value-files': (ms) => disks.slowValueFiles(context, ms),
    'slow-wal': (ms) => disks.slowWal(context, ms),

    join: () => members.join(context),
    leave: () => members.leave(context),
    replace: () => members.replace(context),
    remove: (ms) => members.remove(context, ms, () => destructive.wipe(0)),
    reweigh: () => members.reweigh(context),
    'split-minds': (ms) => members.splitTables(context, ms),

    settings: () => buckets.configure(context),
    quota: () => buckets.changeQuota(context),
    standby: (ms) => buckets.makeStandby(context, ms),
    'bucket-deletion': (ms) => deletions.deleteBucket(ms),

    burst: (ms) => load.burst(context, ms),
    'hot-key': (ms) => load.hotKey(context, ms),
    'sibling-flood': (ms) => load.siblingFlood(context, ms),
    'memory-pressure': (ms) => eviction.memoryPressure(context, ms),
    'missed-eviction': () => eviction.missedEviction(context),
    'huge-values': (ms) => load.hugeValues(context, ms),
  }
}
