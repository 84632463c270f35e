// Runs one seed in which a key may lose every copy (G13). The logs of one, several or all hosts are damaged at once, and
// some of those hosts lose their whole disk instead. Clients then read while the hosts rebuild, faults come and go, and a
// node may join. No key with a damaged replica may be reported as not found until the operator has accepted the loss.

import type { GetOutcome } from '../../../src/dynamo/coordinator/operations.ts'
import { numberOf } from '../../../src/dynamo/storage/format/file-header.ts'
import { invariant } from '../../../src/errors.ts'
import type { QuorateNode } from '../../../src/server/node/node.ts'
import { type RunOptions, runSeed, type SeedResult, type Stage } from '../../../src/simulator/run.ts'
import type { SeededRandom } from '../../../src/simulator/machines/seeded-random.ts'
import type { Host } from '../../../src/simulator/simulated-cluster.ts'
import { wait } from '../../../src/simulator/machines/virtual-clock.ts'
import { tally, type World } from '../../../src/simulator/world.ts'
import { runLoneNode } from './lone-node.ts'
import { damagePlanOf } from './plan.ts'

const KEYS_PER_BUCKET = 6
const ACTIVE_MS = 6000
const TIMEOUT_MS = 2000
/** Long enough for all replicas to store a write, and for all members to hear of a loss. */
const SETTLE_MS = 2000
/** No seed should come near this. */
const END_MS = 600_000

interface Key {
  readonly bucket: string
  readonly key: string
  /** Its primary replicas at the time of the damage. */
  readonly replicas: readonly string[]
}

export async function runDamageSeed(seed: number, options: RunOptions = {}): Promise<SeedResult> {
  let run: DamageRun | undefined
  const result = await runSeed(seed, {
    ...options,
    plan: damagePlanOf(seed),
    work: (stage) => {
      run = new DamageRun(stage.world)
      return stage.world.cluster.time.runToCompletion(run.work(stage), END_MS)
    },
    afterwards: async ({ world }) => {
      if (run) await world.cluster.time.runToCompletion(run.judge(), END_MS)
      for (const violation of (await runLoneNode(seed)).violations) world.violations.add('G13', violation)
    },
  })
  return { ...result, operationCount: run?.reads ?? 0 }
}

class DamageRun {
  reads = 0
  readonly #world: World
  readonly #random: SeededRandom
  readonly #keys: Key[] = []
  readonly #damaged = new Set<string>()
  readonly #wiped = new Set<string>()
  /** Whether some partition, with or without keys, has had no intact replica. */
  #hasLoss = false

  constructor(world: World) {
    this.#world = world
    this.#random = world.cluster.random.fork('damage')
  }

  async work({ faults }: Stage): Promise<void> {
    const { cluster, membersMove } = this.#world
    const { time } = cluster
    await this.#fill()
    for (const host of this.#destroy()) {
      faults.losses.note(host.name)
      cluster.start(host)
      await wait(time, this.#random.exponential(300))
    }
    if (this.#random.chance(0.5)) {
      membersMove.at = time.now
      cluster.start(cluster.add())
    }
    const until = time.now + ACTIVE_MS
    const isOver = (): boolean => time.now >= until
    await Promise.all([this.#keepReading(isOver), faults.run(isOver)])
  }

  async #fill(): Promise<void> {
    const { cluster, plan } = this.#world
    for (let at = 0; at < KEYS_PER_BUCKET; at++) {
      for (const { name: bucket } of plan.buckets) {
        const name = `key-${at}`
        const key = { bucket, key: name, replicas: this.#anyNode.status.place(bucket, name).preferenceList }
        if (await this.#write(key)) this.#keys.push(key)
      }
    }
    await wait(cluster.time, SETTLE_MS)
  }

  /** Returns the hosts that it has stopped. */
  #destroy(): readonly Host[] {
    const { cluster, plan, trace } = this.#world
    const factors = [undefined, ...plan.buckets.map(({ settings }) => settings.n)]
    const rings = factors.map((n) => this.#anyNode.status.ring(n))
    const count = this.#random.pick([1, 2, cluster.hosts.length])
    const victims = this.#random.shuffle(cluster.hosts).slice(0, count)
    const targets = this.#keys.filter(() => this.#random.chance(0.4))
    for (const host of victims) {
      cluster.crash(host, 'reset', true)
      if (this.#damaged.size > 0 && this.#random.chance(0.3)) {
        host.disk.wipe()
        this.#wiped.add(host.name)
      } else if (damageValues(host, targets)) this.#damaged.add(host.name)
    }
    trace(`damaged: ${[...this.#damaged].join()}; wiped: ${[...this.#wiped].join()}`)
    this.#hasLoss = rings.some(({ members, preferenceLists }) =>
      preferenceLists.some((list) => this.#fateOf(list.map((at) => members[at]?.name ?? '')) !== 'intact'),
    )
    return victims
  }

  #fateOf(replicas: readonly string[]): 'intact' | 'damaged' | 'wiped' {
    if (replicas.some((name) => !this.#damaged.has(name) && !this.#wiped.has(name))) return 'intact'
    return replicas.some((name) => this.#damaged.has(name)) ? 'damaged' : 'wiped'
  }

  async #keepReading(isOver: () => boolean): Promise<void> {
    const { cluster } = this.#world
    while (!isOver()) {
      await wait(cluster.time, this.#random.exponential(15))
      // A node that is killed never answers, so no read is awaited.
      if (cluster.serving.length > 0) void this.#check(this.#random.pick(this.#keys), this.#anyNode)
    }
  }

  async #check(key: Key, node: QuorateNode): Promise<GetOutcome['type']> {
    const { violations, operations } = this.#world
    const type = await this.#read(key, node)
    const fate = this.#fateOf(key.replicas)
    tally(operations, `get ${type} with ${key.replicas.length === 1 ? 'one replica' : 'replicas'} ${fate}`)
    violations.judges('G13 lost keys')
    const isSilent = type === 'not-found' && fate !== 'wiped'
    const isFalseAlarm = type === 'value-lost' && fate !== 'damaged'
    if (isSilent || isFalseAlarm)
      violations.add('G13', `${node.name} answers ${type} for ${valueOf(key)}, whose replicas are ${fate}`)
    return type
  }

  /** Restores some of the lost keys, and accepts the loss of the others. */
  async judge(): Promise<void> {
    const { cluster, violations } = this.#world
    await wait(cluster.time, SETTLE_MS)
    this.#expectWarning(this.#hasLoss)
    const expected = new Map<Key, GetOutcome['type']>()
    for (const key of this.#keys) {
      const types = await Promise.all(this.#nodes.map((node) => this.#check(key, node)))
      const isRestored = types.includes('value-lost') && this.#random.chance(0.5)
      if (isRestored && !(await this.#write(key))) violations.add('G13', `${valueOf(key)} cannot be written again`)
      expected.set(key, isRestored || types.includes('found') ? 'found' : 'not-found')
    }
    await this.#anyNode.acceptLoss()
    this.#expectWarning(false)
    for (const [key, wanted] of expected) {
      const type = await this.#read(key, this.#anyNode)
      if (type !== wanted) violations.add('G13', `${valueOf(key)} gets ${type} after the loss was accepted`)
    }
  }

  #expectWarning(isExpected: boolean): void {
    for (const node of this.#nodes) {
      const warns = node.status.cluster().losses !== undefined
      if (warns !== isExpected)
        this.#world.violations.add('G13', `${node.name} ${warns ? 'wrongly warns' : 'does not warn'} of a loss`)
    }
  }

  async #read({ bucket, key }: Key, { coordinator }: QuorateNode): Promise<GetOutcome['type']> {
    this.reads++
    return (await coordinator.get({ bucket, key, timeoutMs: TIMEOUT_MS })).type
  }

  async #write(key: Key): Promise<boolean> {
    const { coordinator } = this.#anyNode
    const options = { bucket: key.bucket, key: key.key, w: 'all', sloppy: false, timeoutMs: TIMEOUT_MS } as const
    if (key.bucket.endsWith('-set'))
      return (
        (await coordinator.update({ ...options, add: [valueOf(key)], remove: [], trustsAbsence: true })).type ===
        'updated'
      )
    const content = { contentType: 'text/plain', meta: [], bytes: Buffer.from(valueOf(key)) }
    return (await coordinator.put({ ...options, content })).type === 'stored'
  }

  get #nodes(): QuorateNode[] {
    return this.#world.cluster.serving.flatMap(({ node }) => node ?? [])
  }

  get #anyNode(): QuorateNode {
    invariant(this.#nodes.length > 0, 'some node serves')
    return this.#random.pick(this.#nodes)
  }
}

function valueOf({ bucket, key }: Key): string {
  return `<${bucket}/${key}>`
}

/** Flips a bit of these keys' values in the log, except where that would look like a torn write. Returns whether it did. */
function damageValues({ disk }: Host, keys: readonly Key[]): boolean {
  const image = new Map(disk.syncedImage())
  let isDamaged = false
  for (const [name, content] of image) {
    if (numberOf('segment', name) === null) continue
    const bytes = Buffer.from(content)
    for (const key of keys) {
      const at = bytes.subarray(0, disk.bytesBeforeLastSync(name)).indexOf(valueOf(key))
      if (at < 0) continue
      bytes.writeUInt8(bytes.readUInt8(at) ^ 1, at)
      isDamaged = true
    }
    image.set(name, bytes)
  }
  if (isDamaged) disk.rollBack(image)
  return isDamaged
}
