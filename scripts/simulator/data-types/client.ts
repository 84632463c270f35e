// A client of the workload of counters, sets and maps. It sends operations through random nodes, retries those that have
// an idempotency key through others, and records each in the key's ledger. Most of those keys are numbered, as the Node
// client's are. Some writes get a copy that arrives at once, as from a proxy, or after the client has gone on.

import type {
  Operations,
  Failure,
  GetOutcome,
  KeyOptions,
  PutOptions,
  Receipt,
  UpdateOptions,
} from '../../../src/dynamo/coordinator/operations.ts'
import { numberedKeyOf } from '../../../src/dynamo/coordinator/at-most-once/idempotency.ts'
import { hashOfFields, hexOf } from '../../../src/core/hash64.ts'
import { countRefusal } from '../../../src/simulator/checkers/buckets/refusals.ts'
import { ask } from '../../../src/simulator/clients/ask.ts'
import { expirySlackMs } from '../../../src/simulator/checkers/causality/expiry.ts'
import { checkForwardedAvailability } from '../checkers/replication/forwarded-availability.ts'
import {
  type Addition,
  incrementsIn,
  type Ledger,
  type Removal,
  type Shown,
  whyWrong,
} from '../checkers/causality/data-type-ledger.ts'
import type { SeededRandom } from '../../../src/simulator/machines/seeded-random.ts'
import type { Host } from '../../../src/simulator/simulated-cluster.ts'
import { WALL_EPOCH_MS } from '../../../src/simulator/machines/simulated-process.ts'
import { wait } from '../../../src/simulator/machines/virtual-clock.ts'
import { tally, type World } from '../../../src/simulator/world.ts'
import type { DATA_TYPES } from '../../../src/simulator/plans/seed-plan.ts'

export interface TypedKey extends Ledger {
  readonly bucket: (typeof DATA_TYPES)[number]
  readonly key: string
  /** The additions that ended with their first attempt, so that no other attempt can appear later. */
  readonly completed: Set<Addition>
  /** Those that were acknowledged with a strict receipt. */
  readonly strict: Set<Addition>
  /**
   * Once set, no client starts another operation on the key, so concurrent versions stay unmerged until one of them
   * expires.
   */
  isClosed: boolean
}

type Written = { readonly type: 'incremented' | 'updated' | 'deleted'; readonly receipt: Receipt } | Failure

type Expiry = Pick<PutOptions, 'ttlMs' | 'expiresAtMs'>

const NAMES = ['a', 'b', 'c', 'd', 'e', 'f', 'g', 'h']
const TIMEOUTS_MS = [15, 100, 400, 400]
/** How much later than its timeout a node may answer before the client gives up on it. */
const LATE_MS = 50
/** The mean delays of the copy of a write. */
const COPY_DELAYS_MS = [1, 50, 300, 1000]
/** Values expire only at multiples of this time, so that a client can tell that nothing expired during its removal. */
export const EXPIRY_STEP_MS = 1200

export class DataTypeClient {
  readonly random: SeededRandom
  readonly #world: World
  readonly #id: string
  #lastNumber = 0
  /** The key of each numbered write that has not ended, by ascending number. */
  readonly #open = new Map<number, TypedKey>()
  readonly #copies: Promise<void>[] = []

  constructor(world: World, name: string) {
    this.#world = world
    this.#id = hexOf(hashOfFields([name]))
    this.random = world.cluster.random.fork(`data type client ${name}`)
  }

  async operate(key: TypedKey): Promise<void> {
    const choice = this.random.next()
    if (key.expires && key.additions.length > 3 && choice > 0.8) await this.#close(key)
    else if (choice < 0.03) await this.#remove(key, null)
    else if (choice < 0.3 && key.bucket !== 'counter') await this.#remove(key, this.random.pick(NAMES))
    else if (choice < 0.4) await this.read(key, null, false)
    else await this.#add(key)
  }

  /** Gives a new set or map an expiry, and removes it while other changes inherit it. Nobody else may use the key. */
  async renew(key: TypedKey): Promise<void> {
    const { time } = this.#world.cluster
    const add = async (name: string, expiry: Expiry): Promise<Addition> => {
      const id = key.additions.length
      const addition: Addition = { name, id, start: time.now, fate: 'unknown', endsExpiry: expiry.ttlMs === null }
      key.additions.push(addition)
      const outcome = await this.#send<Written>(key, null, (coordinator, options) =>
        coordinator.update({ ...options, ...expiry, ...changeOf(key, addition) }),
      )
      this.#note(key, `add ${name} ${id}`, outcome)
      if (outcome !== null && fateOf(outcome) === 'acknowledged' && this.#isSafe(outcome.receipt))
        addition.fate = 'safe'
      return addition
    }
    if ((await add('first', { expiresAtMs: (this.#stepAt(1) + 2) * EXPIRY_STEP_MS })).fate !== 'safe') return
    // The renewal is then the later write on every clock.
    await wait(time, expirySlackMs(this.#world))
    await Promise.all([add('renewal', { ttlMs: null }), add('concurrent', {})])
    await add('last', {})
  }

  /** Creates the key, without an expiry. */
  create(key: TypedKey): Promise<void> {
    return this.#add(key, {})
  }

  /** Resolves once all copies of this client's writes have been delivered. */
  async finish(): Promise<void> {
    await Promise.all(this.#copies)
  }

  /** Reads through `host`, or a random one, and judges the value. Returns null if the read failed. */
  async read(
    key: TypedKey,
    host: Host | null,
    isFinal: boolean,
  ): Promise<{ outcome: GetOutcome; json: string; shown: Shown | string } | null> {
    const outcome = await this.#send(key, host, (coordinator, options) =>
      coordinator.get(isFinal ? { ...options, r: 'one', timeoutMs: 1000 } : options),
    )
    if (outcome?.type !== 'found' && outcome?.type !== 'not-found') return null
    const content = outcome.type === 'found' ? outcome.versions[0]?.content : null
    const json = content ? Buffer.from(content.bytes).toString().trim() : '{}'
    const shown = shownIn(key, (JSON.parse(json) as { value?: unknown }).value)
    const why =
      typeof shown === 'string' ? shown : whyWrong(key, shown, { isFinal, keepsEach: key.bucket === 'counter' })
    if (this.#world.isWatched && this.#world.violations.judges('G20 ledger') && why !== null)
      this.#world.violations.add('G20', `${key.bucket} ${key.key} is ${json}: ${why}`)
    return { outcome, json, shown }
  }

  /** The key's last writes: a removal whose version expires, and a concurrent addition that never does. */
  async #close(key: TypedKey): Promise<void> {
    key.isClosed = true
    const isCounter = key.bucket === 'counter'
    let adding: Promise<void> | undefined
    await this.#remove(key, isCounter ? null : '', () => (adding = this.#add(key, { ttlMs: null })))
    if (isCounter) await this.#add(key, this.#soon())
    await adding
  }

  async #add(key: TypedKey, expiry: Expiry = this.#expiry(key)): Promise<void> {
    const { random } = this
    const { bucket, additions } = key
    const id = additions.length
    // A set does not show which add of a name it holds, and the earlier ones may have expired.
    const name = bucket === 'counter' ? '' : random.pick(NAMES) + (key.expires && bucket === 'set' ? id : '')
    const addition: Addition = { name, id, start: this.#world.cluster.time.now, fate: 'unknown' }
    additions.push(addition)
    const number = ++this.#lastNumber
    this.#open.set(number, key)
    const retry = random.chance(0.8) ? { idempotencyKey: this.#idempotencyKeyOf(key, id, number) } : null
    const send = (): Promise<Written | null> =>
      this.#send<Written>({ ...key, ...retry }, null, (coordinator, options) =>
        bucket === 'counter'
          ? coordinator.increment({ ...options, ...retry, ...expiry, by: 4n ** BigInt(id) })
          : coordinator.update({
              ...options,
              ...retry,
              ...expiry,
              ...changeOf(key, addition),
            }),
      )
    const hasCopy = retry !== null && random.chance(bucket === 'counter' ? 0.5 : 0.15)
    if (hasCopy) this.#copies.push(this.#deliverCopy(key, addition, send))
    // Only a counter that never expires is sure to recognize a copy that reaches another side of a partition.
    const mayReappear = hasCopy && (bucket !== 'counter' || key.expires === true)
    let mayApply = hasCopy
    for (let attempt = 1; attempt <= (retry ? 3 : 1); attempt++) {
      const outcome = await send()
      this.#note(key, `add ${name} ${id}`, outcome)
      mayApply ||= fateOf(outcome) !== 'not-applied'
      if (outcome?.type === 'retry-too-old')
        this.#world.violations.add('G20', `${bucket} ${key.key} refuses addition ${id}, which its client still awaits`)
      if (outcome === null || fateOf(outcome) !== 'acknowledged') continue
      if (this.#isSafe(outcome.receipt)) addition.fate = 'safe'
      if (outcome.receipt.guarantee === 'strict') key.strict.add(addition)
      // The reply may have been lost, in which case the client retries although the write succeeded.
      if (retry && random.chance(0.3)) continue
      if (attempt === 1 && !mayReappear) key.completed.add(addition)
      break
    }
    this.#open.delete(number)
    if (!mayApply) addition.fate = 'not-applied'
  }

  /** A user's own key, or more often a numbered one. */
  #idempotencyKeyOf(key: TypedKey, id: number, number: number): string {
    if (this.random.chance(0.2)) return `${id}`
    const [floor = number] = this.#open.keys().filter((other) => this.#open.get(other) === key)
    return numberedKeyOf({ client: this.#id, number, floor })
  }

  /** Nobody waits for the answer to a copy. */
  async #deliverCopy(key: TypedKey, { name, id }: Addition, send: () => Promise<Written | null>): Promise<void> {
    await wait(this.#world.cluster.time, this.random.exponential(this.random.pick(COPY_DELAYS_MS)))
    if (key.isClosed) return
    const outcome = await send()
    this.#note(key, `${outcome?.type === 'retry-too-old' ? 'late-copy' : 'copy'} ${name} ${id}`, outcome)
  }

  /**
   * Reads the key, and removes one name or all under that read's context. A counter is deleted at a strict level. `race`
   * is called as the removal is sent.
   */
  async #remove(key: TypedKey, prefix: string | null, race?: () => unknown): Promise<void> {
    const { time } = this.#world.cluster
    const isCounter = key.bucket === 'counter'
    const completed = [...key.strict].filter((addition) => key.completed.has(addition))
    const startStep = this.#stepAt(-1)
    const read = await this.read(key, null, false)
    if (read?.outcome.type !== 'found' || typeof read.shown === 'string') return
    const { shown } = read
    const { context, receipt } = read.outcome
    const name = prefix === null ? null : (shown.keys().find((other) => other.startsWith(prefix)) ?? prefix)
    const earlier = completed.filter(
      (addition) => (name ?? addition.name) === addition.name && (!key.expires || isAmong(shown, addition)),
    )
    const removal: Removal = { name, sawUntil: isCounter ? Infinity : time.now, saw: [] }
    key.removals.push(removal)
    const expiry = race ? this.#soon() : this.#expiry(key)
    race?.()
    const outcome = await this.#send<Written>(key, null, (coordinator, options) =>
      name === null
        ? coordinator.delete(isCounter ? { ...options, r: 'quorum', sloppy: false } : { ...options, context })
        : coordinator.update({ ...options, ...expiry, context, remove: [name] }),
    )
    this.#note(key, `remove ${name ?? 'all'} of ${read.json}`, outcome)
    if (fateOf(outcome) === 'not-applied') removal.sawUntil = -Infinity
    if (outcome === null || fateOf(outcome) !== 'acknowledged') return
    removal.sawUntil = Math.min(removal.sawUntil, time.now)
    // A removal does not remove an element that has just expired, and a concurrent write may have renewed that element.
    if (key.expires && this.#stepAt(1) !== startStep) return
    if (this.#isSafe(outcome.receipt) && receipt.guarantee === 'strict') removal.saw = earlier
  }

  #expiry({ expires }: TypedKey): Expiry {
    if (!expires || this.random.chance(0.2)) return {}
    return this.random.chance(0.4) ? { ttlMs: null } : this.#soon()
  }

  #soon(): Expiry {
    return { expiresAtMs: (this.#stepAt(1) + this.random.pick([1, 1, 2])) * EXPIRY_STEP_MS }
  }

  /** The expiry steps that have passed by the slowest (−1) or the fastest (1) clock. */
  #stepAt(side: -1 | 1): number {
    const nowMs = WALL_EPOCH_MS + this.#world.cluster.time.now
    return Math.floor((nowMs + (side * expirySlackMs(this.#world)) / 2) / EXPIRY_STEP_MS)
  }

  #isSafe({ guarantee }: Receipt): boolean {
    return guarantee === 'strict' || this.#world.plan.lossesMax === 0
  }

  #note({ bucket, key }: TypedKey, what: string, outcome: Written | null): void {
    const { operations, trace } = this.#world
    tally(operations, `${bucket} ${what.split(' ')[0]} ${fateOf(outcome)}`)
    trace(`${bucket} ${key} ${what}: ${fateOf(outcome)} ${outcome?.type} ${JSON.stringify(outcome?.receipt)}`)
  }

  /** Resolves with null if no answer came. */
  async #send<Outcome extends GetOutcome | Written>(
    { bucket, key, idempotencyKey }: TypedKey & { readonly idempotencyKey?: string },
    through: Host | null,
    send: (coordinator: Operations, options: KeyOptions) => Promise<Outcome>,
  ): Promise<Outcome | null> {
    const host = through ?? this.random.shuffle(this.#world.cluster.serving)[0]
    const timeoutMs = through ? 1000 : this.random.pick(TIMEOUTS_MS)
    const options = { bucket, key, timeoutMs }
    const sentAt = this.#world.cluster.time.now
    const outcome = await ask(this.#world, host, timeoutMs + LATE_MS, (front) => send(front.operations, options))
    countRefusal(this.#world, bucket, outcome)
    if (host) checkForwardedAvailability(this.#world, host, { ...options, idempotencyKey }, sentAt, outcome)
    return outcome
  }
}

function changeOf({ bucket }: TypedKey, { name, id }: Addition): Pick<UpdateOptions, 'add' | 'set' | 'remove'> {
  return bucket === 'set' ? { add: [name], remove: [] } : { set: [[name, `${id}`]], remove: [] }
}

function fateOf(outcome: Written | null): 'acknowledged' | 'unknown' | 'not-applied' {
  if (outcome === null) return 'unknown'
  if (['incremented', 'updated', 'deleted'].includes(outcome.type)) return 'acknowledged'
  return 'outcome' in outcome ? outcome.outcome : 'not-applied'
}

function isAmong(shown: Shown, { name, id }: Addition): boolean {
  return shown.has(name) && (shown.get(name)?.includes(id) ?? true)
}

function shownIn({ bucket }: TypedKey, value: unknown): Shown | string {
  if (value === undefined) return new Map()
  if (bucket === 'set') return new Map((value as string[]).map((name) => [name, null]))
  if (bucket === 'map')
    return new Map(Object.entries(value as Record<string, number>).map(([name, id]) => [name, [id]]))
  const ids = incrementsIn(BigInt(value as number | string))
  return typeof ids === 'string' ? ids : new Map([['', ids]])
}
