// Checks G1 at the moment of acknowledgement: W distinct nodes hold the write, or a hint for it, in bytes that survive
// a power cut. Every write is checked against the nodes' own synced LSNs. A random sample, and writes for which that
// check is inconclusive, are also checked by running recovery on the synced disk images.

import { formatDot, type Dot } from '../../../core/causality/dot.ts'
import type { Storage } from '../../../dynamo/storage/storage.ts'
import { hintHolds, primaryKnows, primariesOf, storageOf, storagesSince } from '../../evidence/holdings.ts'
import type { KeyHistory } from '../../evidence/history.ts'
import type { ObservedWrite } from '../../evidence/observed-operation.ts'
import { recovered } from '../../evidence/recovered.ts'
import { SeededRandom } from '../../machines/seeded-random.ts'
import type { Host } from '../../simulated-cluster.ts'
import type { DiskImage } from '../../machines/simulated-disk.ts'
import type { World } from '../../world.ts'
import { evictionOf, lossOf } from '../excuses.ts'

interface Sample {
  readonly key: KeyHistory
  readonly dot: Dot
  readonly what: string
  readonly required: number
  readonly at: number
  /** The synced disk image of every host that claims to hold the write. */
  readonly images: ReadonlyMap<string, DiskImage>
}

const SAMPLES_MAX = 16
const DOUBTS_MAX = 64
const SAMPLE_RATE = 0.04

export class Durability {
  readonly #world: World
  readonly #random: SeededRandom
  readonly #samples: Sample[] = []
  #doubts = 0

  constructor(world: World) {
    this.#world = world
    this.#random = new SeededRandom(`samples ${world.plan.seed}`)
  }

  check(observed: ObservedWrite): void {
    const { cluster, violations, plan } = this.#world
    const { key, outcome, startedAt, options } = observed
    const dot = outcome.version
    if (!dot || !violations.judges('G1 durability', lossOf(this.#world, key), evictionOf(this.#world, observed))) return
    const primaries = primariesOf(cluster, key)
    // This is a retry of a write whose actor is retired: all primaries have long had it, and no clock lists its dot any
    // more.
    if (
      primaries.some((primary) => dot.actor <= (storageOf(cluster.host(primary))?.clockOf(key.partition).retired ?? ''))
    )
      return
    const holders: string[] = []
    let sure = 0
    let isDestroyed = false
    // A retry's first attempt may be on the disk of a host that has been down ever since.
    const mayBeOld = !plan.memory && 'idempotencyKey' in options && options.idempotencyKey !== undefined
    for (const host of cluster.everyHost) {
      const ran = storagesSince(host, startedAt)
      for (const storage of ran.length === 0 && mayBeOld ? keptBy(host) : ran) {
        const asPrimary = primaries.includes(host.name) && primaryKnows(storage, key, dot)
        if (!asPrimary && !hintHolds(storage, key, dot)) continue
        holders.push(host.name)
        // The host acknowledged the write, and a fault has since destroyed its disk. The fault injector limits such
        // losses.
        isDestroyed ||= host.departed.some((run) => run.storage === storage && run.dataLosses < host.disk.dataLosses)
        const entry = asPrimary ? storage.memtable.peek(key.partition, key.bucket, key.key) : undefined
        if (asPrimary ? entry === undefined || entry.lsn <= storage.syncedLsn : storage.lastLsn <= storage.syncedLsn)
          sure++
        break
      }
    }
    const what = `${observed.write?.id ?? 'a write'} of ${key.name} (${formatDot(dot)}), acknowledged through ${observed.host}`
    if (holders.length < outcome.receipt.required) {
      violations.add('G1', `${what}, is held by ${holders.join() || 'no node'}; W=${outcome.receipt.required}`)
      return
    }
    if (isDestroyed || plan.memory || key.settings.durability === 'memory') return
    const hasFailingDisk = holders.some((name) => cluster.host(name).disk.faults.syncError > 0)
    // A failing fsync soon stops the node, so the few writes that it acknowledges before are all checked.
    const doubtful = hasFailingDisk || sure < outcome.receipt.required
    if (
      doubtful ? this.#doubts++ < DOUBTS_MAX : this.#samples.length < SAMPLES_MAX && this.#random.chance(SAMPLE_RATE)
    ) {
      // For a host that crashed during the write, only what is on its disk now counts.
      const images = new Map(holders.map((name) => [name, cluster.host(name).disk.syncedImage()] as const))
      this.#samples.push({ key, dot, what, required: outcome.receipt.required, at: cluster.time.now, images })
    }
  }

  /** Runs recovery on each sampled disk image after the run, and checks that enough of them hold the write. */
  async finish(): Promise<void> {
    for (const { key, dot, what, required, at, images } of this.#samples) {
      const holding: string[] = []
      for (const [name, image] of images) if (await holdsOnDisk(image, key, dot)) holding.push(name)
      if (holding.length < required) {
        this.#world.violations.add(
          'G1',
          `${what}: at ${at.toFixed(1)} only ${holding.join() || 'no node'} of ${[...images.keys()].join()} had synced it; W=${required}`,
        )
      }
    }
  }
}

/** The last storage of a host that is down, unless its disk has lost data since. */
function keptBy({ departed, disk }: Host): readonly Storage[] {
  const last = departed.at(-1)
  return last?.dataLosses === disk.dataLosses ? [last.storage] : []
}

async function holdsOnDisk(image: DiskImage, key: KeyHistory, dot: Dot): Promise<boolean> {
  const storage = await recovered(image)
  return primaryKnows(storage, key, dot) || hintHolds(storage, key, dot)
}
