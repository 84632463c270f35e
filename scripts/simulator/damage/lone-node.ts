// Checks G13 for a sole member. In each round it takes writes and stops, and then one of its files is corrupted, removed
// or made unreadable. It must either lose nothing, or refuse to start and change nothing until it has consent.

import { isDeepStrictEqual } from 'node:util'
import { numberOf } from '../../../src/dynamo/storage/format/file-header.ts'
import { invariant } from '../../../src/errors.ts'
import type { QuorateNode } from '../../../src/server/node/node.ts'
import { type Host, SimulatedCluster } from '../../../src/simulator/simulated-cluster.ts'
import { wait } from '../../../src/simulator/machines/virtual-clock.ts'

const FAULTS = ['unreadable', 'corrupt', 'missing'] as const
const KEYS = 12
const REQUEST = { bucket: 'notes', timeoutMs: 2000 }

type Fault = (typeof FAULTS)[number]

/** Resolves with the violations, and with how many starts were refused. */
export async function runLoneNode(seed: number): Promise<{ violations: readonly string[]; refusals: number }> {
  const run = new LoneRun(seed)
  await run.run()
  return { violations: run.violations, refusals: run.damageIds.length }
}

class LoneRun {
  readonly violations: string[] = []
  readonly damageIds: string[] = []
  readonly #cluster: SimulatedCluster
  readonly #host: Host
  readonly #values = new Map<string, string>()

  constructor(seed: number) {
    this.#cluster = new SimulatedCluster({ seed: `lone ${seed}`, nodes: 1, partitions: 8 })
    this.#host = this.#cluster.host('node-0')
  }

  async run(): Promise<void> {
    const { time, random } = this.#cluster
    await this.#start()
    for (const fault of random.shuffle(FAULTS)) {
      await time.runToCompletion(this.#write(fault))
      if (random.chance(0.5)) await time.runToCompletion(this.#node.lifecycle.stop())
      this.#cluster.crash(this.#host, 'reset', true)
      const file = this.#inject(fault)
      const violation = await this.#judge(fault)
      if (violation === null) continue
      this.violations.push(`a sole member whose ${file} is ${fault} ${violation}`)
      break
    }
    this.#cluster.crash(this.#host, 'reset', false)
  }

  async #write(round: string): Promise<void> {
    const { time, random } = this.#cluster
    await this.#node.putBucket(REQUEST.bucket, { values: random.pick(['disk', 'memory'] as const) })
    for (let at = random.integer(KEYS, 4 * KEYS); at > 0; at--) {
      const key = `key-${at % KEYS}`
      const value = `${round} ${at}`.padEnd(random.pick([20, 2000]))
      const content = { contentType: 'text/plain', meta: [], bytes: Buffer.from(value) }
      const { type } = await this.#node.coordinator.put({ ...REQUEST, key, content, context: 'latest' })
      if (type === 'stored') this.#values.set(key, value)
      else this.violations.push(`a sole member answers ${type} to a write`)
    }
    await wait(time, random.pick([0, 1500]))
  }

  /** Returns the name of the file. */
  #inject(fault: Fault): string | undefined {
    const { disk } = this.#host
    const isRecovered = (name: string): boolean =>
      name === 'manifest' || (numberOf('segment', name) ?? numberOf('checkpoint', name)) !== null
    if (fault === 'corrupt') return disk.rotBeforeLastSync(isRecovered)?.name
    const file = this.#cluster.random.pick(disk.names().filter(isRecovered))
    if (fault === 'missing') disk.lose(file)
    else disk.failReadsOf((name) => name === file)
    return file
  }

  async #judge(fault: Fault): Promise<string | null> {
    const host = this.#host
    // The disk adds the preallocated zeros of a crashed run when it is attached, before its first operation.
    const starting = this.#start()
    const before = host.disk.image()
    const hasStarted = await starting
    host.disk.failReadsOf(() => false)
    if (hasStarted) return this.#findLoss()
    if (!isDeepStrictEqual(host.disk.image(), before)) return 'changes files without consent'
    const id = /--accept-loss (\w+)/.exec(host.fatal ?? '')?.[1]
    if (id === undefined) return `names no way out: ${host.fatal}`
    // The ids stay in the settings, and must not accept the damage of a later round.
    this.damageIds.push(id)
    host.attributes = { ...host.attributes, acceptLoss: [...this.damageIds] }
    if (!(await this.#start())) return `does not start again: ${host.fatal}`
    return fault === 'unreadable' ? this.#findLoss() : null
  }

  async #findLoss(): Promise<string | null> {
    if (this.#node.components?.storage.recovery.corrupted.length !== 0) return 'starts without consent'
    for (const [key, value] of this.#values) {
      const read = await this.#cluster.time.runToCompletion(this.#node.coordinator.get({ ...REQUEST, key }))
      const versions = read.type === 'found' ? read.versions : []
      if (!versions.some(({ content }) => content && Buffer.from(value).equals(content.bytes)))
        return `answers ${read.type} without the latest value of ${key}`
    }
    return null
  }

  async #start(): Promise<boolean> {
    this.#cluster.start(this.#host)
    return (await this.#cluster.servesWithin(60_000)) && this.#host.serving
  }

  get #node(): QuorateNode {
    invariant(this.#host.node !== null, 'the node runs')
    return this.#host.node
  }
}
