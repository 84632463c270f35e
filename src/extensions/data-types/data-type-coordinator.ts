// The coordinator's operations in counter, set and map buckets. A read shows the joined versions as one JSON value, so
// listings, batches and caches need not know these types.

import { idOf, type KeyName } from '../../core/ring/partition.ts'
import { emptyResult, fits } from '../../dynamo/coordinator/answers.ts'
import type { KeyCoordinator } from '../../dynamo/coordinator/key-coordinator.ts'
import type {
  DeleteOptions,
  DeleteOutcome,
  Failure,
  GetOptions,
  GetOutcome,
  IncrementOptions,
  IncrementOutcome,
  KeyOptions,
  Precondition,
  PutOptions,
  PutOutcome,
  TouchOptions,
  TouchOutcome,
  UpdateOptions,
  UpdateOutcome,
} from '../../dynamo/coordinator/operations.ts'
import { type KeyPlan, startPlan } from '../../dynamo/coordinator/plan.ts'
import type { CausalContext } from '../../core/causality/context-token.ts'
import { policyOf } from '../../core/causality/merge-policy.ts'
import { compareByTimestamp, NO_META, type Version } from '../../core/causality/version.ts'
import type { Collection } from './model/collection.ts'
import type { Counter } from './model/counter.ts'
import { isMarker } from '../../core/causality/expiry.ts'
import { deciderOf } from './model/key-expiry.ts'
import { COUNTERS, deleting, joining, type Kind, MAPS, SETS, updating } from './edits.ts'
import { type IncrementDeps, Increments } from './increments.ts'
import { KeyWriter } from './key-writer.ts'
import { withinReach } from './quorums.ts'

const JOIN_TIMEOUT_MS = 2000

export class DataTypeCoordinator {
  readonly increments: Increments
  readonly #deps: IncrementDeps
  readonly #keys: KeyCoordinator
  readonly #counters: KeyWriter<Counter>
  readonly #sets: KeyWriter<Collection>
  readonly #maps: KeyWriter<Collection>

  constructor(deps: IncrementDeps, keys: KeyCoordinator) {
    this.#deps = deps
    this.#keys = keys
    this.#counters = new KeyWriter(COUNTERS, deps)
    this.#sets = new KeyWriter(SETS, deps)
    this.#maps = new KeyWriter(MAPS, deps)
    this.increments = new Increments(deps, this.#counters)
  }

  async get(options: GetOptions): Promise<GetOutcome> {
    const { clock, clusterView } = this.#deps
    const plan = startPlan(this.#deps, options)
    if ('type' in plan) return plan
    const read = ({ options: asked }: KeyPlan): Promise<GetOutcome> =>
      this.#keys.get({ ...asked, timeoutMs: plan.deadlineAt - clock.monotonic() })
    const first = withinReach(this.#deps, plan, clusterView())
    let outcome = await read(first)
    // The read may have revealed broken links, so compute the reachable quorum again.
    const second = outcome.type === 'quorum-not-met' ? withinReach(this.#deps, plan, clusterView()) : first
    if (second.r < first.r && clock.monotonic() < plan.deadlineAt) outcome = await read(second)
    if (outcome.type !== 'found') return outcome
    const { versions, removals, ...found } = outcome
    return this.#withWriter(plan, ({ kind, recent }) => {
      const keyId = idOf(options)
      const state = recent.keep(keyId, recent.decode(keyId, removals?.versions ?? versions, removals?.asOfMs ?? 0))
      const shown = shownVersion(kind, state, versions)
      const expiries = new Set(versions.map(({ expiresAtMs }) => expiresAtMs ?? Infinity))
      const changing = expiries.size > 1 ? { changesAtMs: Math.min(...expiries) } : null
      return { ...found, ...changing, versions: [shown], context: covering(kind, state, found.context) }
    })
  }

  put(options: PutOptions): Promise<PutOutcome> {
    return Promise.resolve(this.#refuse('put-unsupported', options))
  }

  touch(options: TouchOptions): Promise<TouchOutcome> {
    return Promise.resolve(this.#refuse('touch-unsupported', options))
  }

  async increment(options: IncrementOptions): Promise<IncrementOutcome> {
    const plan = startPlan(this.#deps, options)
    if ('type' in plan) return plan
    if (plan.settings.conflict !== 'counter') return this.#refuse('increment-unsupported', options)
    if (couldPass(options.precondition)) return this.#refuse('condition-unsupported', options)
    // Only its first increment enlarges a counter, and one with a condition is never applied.
    if (options.growthBytesMax !== undefined && options.precondition === undefined) {
      const read = await this.get(options)
      if (read.type === 'not-found') return { type: 'bucket-full', receipt: read.receipt }
      if (read.type !== 'found') return read
    }
    return await this.increments.increment(plan, options)
  }

  /** Updates a set or map. Updates for buckets of other modes also arrive here, and are refused. */
  async update(options: UpdateOptions): Promise<UpdateOutcome> {
    const plan = startPlan(this.#deps, options)
    if ('type' in plan) return plan
    const { conflict } = plan.settings
    const isSet = conflict === 'set' && options.set === undefined
    const isMap = conflict === 'map' && options.add === undefined
    if (!isSet && !isMap) return this.#refuse('update-unsupported', options)
    if (couldPass(options.precondition)) return this.#refuse('condition-unsupported', options)
    const writer = isSet ? this.#sets : this.#maps
    const edited = await writer.submit(plan, options, updating(options))
    if (edited.type !== 'edited') return edited
    const { state, existed, version, context, ...rest } = edited
    return {
      ...rest,
      type: 'updated',
      created: !existed && version !== null,
      body: bodyOf(writer.kind, state),
      expiresAtMs: version === null || isMarker(version) ? null : version.expiresAtMs,
      context: context && covering(writer.kind, state, context),
    }
  }

  /**
   * Writes take no turns here, so a condition cannot keep another writer out. A DELETE can still take `If-Match`: it removes
   * only the state that has matched, and whatever a concurrent write adds survives it.
   */
  async delete(options: DeleteOptions): Promise<DeleteOutcome> {
    const plan = startPlan(this.#deps, options)
    if ('type' in plan) return plan
    return await this.#withWriter<Promise<DeleteOutcome>>(plan, async (writer) => {
      const edited = await writer.submit(plan, options, deleting(writer.kind, options))
      if (edited.type !== 'edited') return edited
      const { existed, version, context, receipt, explain } = edited
      return {
        type: 'deleted',
        version: version?.dot ?? null,
        // If a DELETE with an older context left some elements, its client has not seen them, so it gets no context that
        // covers them.
        context: version !== null && isMarker(version) ? context : null,
        receipt: { ...receipt, superseded: Number(existed) },
        ...(explain && { explain }),
      }
    })
  }

  /** Replaces the key's siblings with one version, if it can (`expiry-joins.ts`). */
  async join({ bucket, key }: KeyName): Promise<void> {
    const options = { bucket, key, timeoutMs: JOIN_TIMEOUT_MS }
    const plan = startPlan(this.#deps, options)
    if ('type' in plan || policyOf(plan.settings).servedBy !== 'data-types') return
    await this.#withWriter<Promise<unknown>>(plan, (writer) => writer.submit(plan, options, joining()))
  }

  #withWriter<Result>({ settings: { conflict } }: KeyPlan, use: <State>(writer: KeyWriter<State>) => Result): Result {
    if (conflict === 'counter') return use(this.#counters)
    return use(conflict === 'set' ? this.#sets : this.#maps)
  }

  #refuse(type: `${'put' | 'touch' | 'increment' | 'update' | 'condition'}-unsupported`, options: KeyOptions): Failure {
    const plan = startPlan(this.#deps, options)
    if ('type' in plan) return plan
    const conflict: string = plan.settings.conflict
    return { type, conflict, ...emptyResult(plan, plan.w) }
  }
}

/** A condition without an ETag never holds, so it is exact. A batch uses it to ask whether the key remembers a write. */
function couldPass(precondition: Precondition | undefined): boolean {
  return precondition !== undefined && (precondition.type === 'none' || precondition.etags.length > 0)
}

/** The one version that a read shows for the joined state of the `live` versions. */
export function shownVersion<State>(kind: Kind<State>, state: State, live: readonly Version[]): Version {
  const newest = live.reduce((a, b) => (compareByTimestamp(b, a) > 0 ? b : a))
  const contentType = `application/json; quorate-type=${kind.name}`
  const { expiresAtMs } = deciderOf(live) ?? newest
  return { ...newest, expiresAtMs, content: { contentType, meta: NO_META, bytes: bodyOf(kind, state) } }
}

const BODY_START = Buffer.from('{"value":')
const BODY_END = Buffer.from('}\n')

function bodyOf<State>(kind: Kind<State>, state: State): Buffer {
  return Buffer.concat([BODY_START, ...kind.render(state), BODY_END])
}

/**
 * Adds the dots of the state's elements to the context. A stripped record no longer lists them, and a remove with this
 * context needs them.
 */
function covering<State>(kind: Kind<State>, state: State, context: CausalContext): CausalContext {
  const dots = kind.dotsOf(state)
  if (!dots) return context
  const wider = { ...context, seen: context.seen.union(dots) }
  return fits(wider) ? wider : context
}
