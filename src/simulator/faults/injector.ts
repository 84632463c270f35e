// Injects faults at random times, choosing a kind and a duration from the seed, and maps each kind to its
// implementation. Every fault is counted, traced and recorded in `evidence/stability.ts`, and every fault ends.

import { race } from '../../errors.ts'
import type { FaultKind } from '../plans/seed-plan.ts'
import { RECONNECT_MS, type Stability } from '../evidence/stability.ts'
import { wait } from '../machines/virtual-clock.ts'
import type { World } from '../world.ts'
import { BucketFaultKinds } from './bucket-faults.ts'
import { ClockFaultKinds } from './clock-faults.ts'
import { DeletionFaultKind } from './deletion-fault.ts'
import { DestructiveFaultKinds } from './destructive-faults.ts'
import { DiskFaultKinds } from './disk-faults.ts'
import { LoadFaultKinds } from './load-faults.ts'
import type { Losses } from './losses.ts'
import { FaultContext } from './fault-context.ts'
import { MachineFaultKinds } from './machine-faults.ts'
import { MemberFaultKinds } from './member-faults.ts'
import { NetworkFaultKinds } from './network-faults.ts'
import { bridge, isolate, oneWay, ring, split } from './network-shapes.ts'
import type { Operator } from './operator.ts'
import { ProcessFaultKinds } from './process-faults.ts'
import { EvictionFaultKinds } from './eviction-faults.ts'
import { CloneFaultKind } from './clone-fault.ts'
import { ValueFaultKinds } from './value-faults.ts'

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
  readonly network: NetworkFaultKinds
  readonly #context: FaultContext
  readonly #faults: Readonly<Record<FaultKind, Fault>>

  constructor(world: World, stability: Stability) {
    this.#context = new FaultContext(world, stability)
    const network = (this.network = new NetworkFaultKinds(this.#context))
    this.deletions = new DeletionFaultKind(this.#context, network)
    this.#faults = faultsWith(this.#context, network, this.deletions)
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

  get losses(): Losses {
    return this.#context.losses
  }

  get operator(): Operator {
    return this.#context.operator
  }

  get count(): number {
    return this.#context.count
  }

  /** Injects faults until `until` returns true, and resolves when the last one has ended. */
  async run(until: () => boolean): Promise<void> {
    const { world, time } = this.#context
    const when = world.cluster.random.fork('times of faults')
    const notYetAlone = new Set(FIRST_RUN_EXCLUSIVE)
    const running = new Set<Promise<void>>()
    for (let number = 0; !until(); number++) {
      await wait(time, when.exponential(world.plan.meanFaultIntervalMs))
      if (until()) break
      if (world.leftOut.faults.has(number)) continue
      this.#context.begin(number)
      world.begun.faults.add(number)
      // If the chosen kind is not possible right now, try another.
      for (let attempt = 0, before = this.count; attempt < 5 && this.count === before; attempt++) {
        const kind = this.#context.random.pick(world.plan.faults)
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
    const { world, random } = this.#context
    const durationMs = 50 + random.exponential(world.plan.meanFaultDurationMs)
    return this.#faults[kind](durationMs)
  }
}

function faultsWith(
  context: FaultContext,
  network: NetworkFaultKinds,
  deletions: DeletionFaultKind,
): Readonly<Record<FaultKind, Fault>> {
  const processes = new ProcessFaultKinds(context)
  const machines = new MachineFaultKinds(context)
  const clocks = new ClockFaultKinds(context)
  const disks = new DiskFaultKinds(context)
  const destructive = new DestructiveFaultKinds(context)
  const load = new LoadFaultKinds(context)
  const members = new MemberFaultKinds(context, network)
  const buckets = new BucketFaultKinds(context)
  const eviction = new EvictionFaultKinds(context, network)
  const clones = new CloneFaultKind(context)
  const values = new ValueFaultKinds(context)
  const lossy = { dropFrame: 0.02, duplicateFrame: 0.05, reorderFrame: 0.05, delayMsMax: 80 }
  return {
    kill: (ms) => processes.down('kill', 'reset', false, ms),
    'power-cut': (ms) => processes.down('power-cut', 'silent', true, ms),
    'graceful-stop': (ms) => processes.stop(ms),
    'restart-all': () => processes.restartAll(),
    'forgetful-quorum': () => processes.forgetfulQuorum(network),
    pause: (ms) => processes.pause(ms),
    'pause-before-send': (ms) => processes.beforeSend('pause-before-send', ms),
    'kill-before-send': (ms) => processes.beforeSend('kill-before-send', ms),
    'slow-node': (ms) => processes.slow('slow-node', 50, ms),
    'slow-member': (ms) => processes.slow('slow-member', 250, LASTING_MS + ms),
    'machine-crash': (ms) => machines.crash(ms),
    'machine-isolation': (ms) => machines.isolate(network, ms),
    'repair-now': () => processes.repairNow(),

    'clock-jump': (ms) => clocks.jump(ms),
    'clock-step': (ms) => clocks.stepOne(ms),
    'all-clocks-step': (ms) => clocks.stepAll(ms),

    isolate: (ms) => network.cut('isolate', isolate, ms),
    split: (ms) => network.cut('split', split, ms),
    'long-split': () => network.isolatePrimaries(LONG_MS),
    ring: (ms) => network.cut('ring', ring, ms),
    bridge: (ms) => network.cut('bridge', bridge, ms),
    'one-way': (ms) => network.cut('one-way', oneWay, ms),
    flapping: (ms) => network.flap(ms),
    'slow-link': (ms) => network.slowLink(ms),
    'lossy-network': (ms) => network.lossy('lossy-network', lossy, ms),
    duplicates: (ms) => network.lossy('duplicates', { duplicateFrame: 0.3, delayMsMax: 2 }, ms),
    resets: (ms) => network.lossy('resets', { reset: 0.01 }, ms),
    'corrupted-bytes': (ms) => network.lossy('corrupted-bytes', { corruption: 0.02 }, ms),
    'refused-connections': (ms) => network.lossy('refused-connections', { refuse: 0.5, reset: 0.003 }, ms),
    'broken-link': () => network.breakLink(),
    fragments: (ms) => network.fragments(ms),
    'impaired-links': (ms) => network.impair(ms),
    'hostile-peer': () => network.hostile(),

    'slow-disk': (ms) => disks.slow(ms),
    'failed-sync': (ms) => disks.failSync(ms),
    'full-disk': (ms) => disks.fill(ms),
    'filling-disks': (ms) => disks.fillByWrites(LASTING_MS + ms),
    'crash-at-io': (ms) => disks.crashAtIo(ms),

    wipe: (ms) => destructive.wipe(ms),
    'bit-rot': (ms) => destructive.rot(ms),
    'misdirected-write': (ms) => destructive.misdirect(ms),
    'failed-read': (ms) => destructive.failReads(ms),
    'lost-record': () => destructive.loseRecord(),
    'old-disk': (ms) => destructive.oldDisk(ms),
    clone: () => clones.clone(),

    'value-rot': (ms) => values.rot(ms),
    'value-file-loss': (ms) => values.loseFile(ms),
    'value-placement': () => values.place(),
    'slow-value-files': (ms) => disks.slowValueFiles(ms),
    'slow-wal': (ms) => disks.slowWal(ms),

    join: () => members.join(),
    leave: () => members.leave(),
    replace: () => members.replace(),
    remove: (ms) => members.remove(ms, () => destructive.wipe(0)),
    reweigh: () => members.reweigh(),
    'split-minds': (ms) => members.splitTables(ms),

    settings: () => buckets.configure(),
    'bucket-deletion': (ms) => deletions.deleteBucket(ms),

    burst: (ms) => load.burst(ms),
    'hot-key': (ms) => load.hotKey(ms),
    'sibling-flood': (ms) => load.siblingFlood(ms),
    'memory-pressure': (ms) => eviction.memoryPressure(ms),
    'missed-eviction': () => eviction.missedEviction(),
    'huge-values': (ms) => load.hugeValues(ms),
  }
}
