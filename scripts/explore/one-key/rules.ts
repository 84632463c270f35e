// The rules of README.md. They judge the values that a strict read would show by what the clients have sent and been
// told. They know nothing of dots, tokens or turns, so they share no mistake with the code.

import { type Call, isConditional } from './calls.ts'
import type { Setup } from './setup.ts'

export interface Breach {
  readonly rule: number
  readonly what: string
}

const NUMBERED_WINDOW_MS = 300_000

export class Rules {
  /** The writes, in the order in which they began. */
  readonly calls: Call[] = []
  /** The first rule that was broken. */
  breach: Breach | null = null
  readonly #isLww: boolean
  readonly #time: { readonly now: number }
  #events = 0

  constructor({ mode }: Setup, time: { readonly now: number }) {
    this.#time = time
    this.#isLww = mode === 'lww'
  }

  /** The time of a new event. */
  stamp(): number {
    return ++this.#events
  }

  /**
   * Call between two steps, with the values that each read quorum would show. `replicated` are those of which a quorum holds
   * the same attempt. A read of such a value changes nothing, so a client may have made one without a step for it.
   */
  checkQuorums(views: readonly (readonly string[])[], replicated: readonly string[]): void {
    const now = this.stamp()
    for (const values of views) this.#checkView(values, now)
    for (const call of this.calls) {
      const showing = views.filter((values) => call.value !== null && values.includes(call.value)).length
      if (showing === views.length && replicated.includes(call.value ?? '')) this.#noteSeen(call, now)
      if (showing === 0 && settledAt(call) < now) call.goneAt = Math.min(call.goneAt, now)
    }
    this.#checkConditions()
  }

  /** Call with the result of a client's strict read. */
  checkRead(values: readonly string[], beganAt: number): void {
    this.#checkView(values, beganAt)
    const now = this.stamp()
    for (const value of values) this.#noteSeen(this.#callOf(value), now)
  }

  /** Call once all faults have ended and repair has run, with the values of each replica. */
  checkEnd(replicas: readonly (readonly string[])[], faults: number): void {
    const [values = []] = replicas
    if (replicas.some((other) => other.join() !== values.join()))
      this.#break(6, `after repair, the replicas hold ${replicas.map(listOf).join(' / ')}`)
    this.checkQuorums([values], values)
    for (const call of this.calls) if (call.outcome === 'weak') this.#checkKept(call, values)
    if (faults <= 1) for (const value of values) this.#checkCancelled(this.#callOf(value))
  }

  #noteSeen(call: Call, now: number): void {
    // E3: while a PUT is in flight in an `lww` bucket, its node may reissue it.
    const mayBeReissued = this.#isLww && call.running > 0 && !isConditional(call.kind)
    if (!mayBeReissued) call.seenAt = Math.min(call.seenAt, now)
  }

  #checkView(values: readonly string[], at: number): void {
    for (const call of this.calls) if (call.outcome === 'strict' && call.endedAt < at) this.#checkKept(call, values)
    for (const [i, value] of values.entries()) {
      const call = this.#callOf(value)
      if (call.outcome === 'not-applied') this.#break(3, `${value} is there, although it was reported as not applied`)
      if (this.#mayBeForgotten(call)) continue
      if (values.indexOf(value) !== i) this.#break(3, `${value} is there twice`)
      const later = this.calls.find((other) => other.endedAt < at && hasReplaced(other, call))
      if (later) this.#break(2, `${value} is there after ${describe(later)} has replaced it`)
      if (call.goneAt < at && !this.#mayComeBack(call)) this.#break(2, `${value} was gone, and is back`)
    }
  }

  /** E3: a key remembers a conditional write that the Node client has retried for only five minutes. */
  #mayBeForgotten({ kind, attempts, beganAtMs }: Call): boolean {
    return isConditional(kind) && !kind.hasKey && attempts > 1 && this.#time.now - beganAtMs > NUMBERED_WINDOW_MS
  }

  /** E3: in `lww`, a late attempt makes an expired value live again. */
  #mayComeBack({ kind, attempts }: Call): boolean {
    return this.#isLww && kind.ttlMs !== undefined && attempts > 1
  }

  #checkKept(call: Call, values: readonly string[]): void {
    if (call.value === null) return
    const explains = (other: Call): boolean => mayLeaveNothing(other) || values.includes(other.value ?? '')
    if (!this.#successorsOf(call).some(explains))
      this.#break(
        1,
        `${describe(call)} was acknowledged, and nothing may have replaced it, but a read shows ${listOf(values)}`,
      )
  }

  #checkConditions(): void {
    const passed = this.calls.filter(
      ({ kind, outcome }) => (outcome === 'strict' || outcome === 'weak') && isConditional(kind),
    )
    const mayBeRemovedFor = (call: Call, create: Call): boolean =>
      this.#successorsOf(call).some((other) => mayLeaveNothing(other) && other.beganAt < create.endedAt)
    for (const call of passed) {
      for (const other of passed) {
        if (other.number <= call.number || !haveSameCondition(call, other)) continue
        if (call.kind.needs === 'absent' && (mayBeRemovedFor(call, other) || mayBeRemovedFor(other, call))) continue
        this.#break(4, `${describe(call)} and ${describe(other)} have both passed the same condition`)
      }
      if (call.kind.needs !== 'absent') continue
      const present = this.calls.find(
        (other) =>
          other.value !== null &&
          other.outcome === 'strict' &&
          other.endedAt < call.beganAt &&
          !mayBeRemovedFor(other, call),
      )
      if (present) this.#break(4, `${describe(call)} has passed, although the key had ${present.value}`)
    }
  }

  #checkCancelled(call: Call): void {
    if (call.outcome !== 'unknown' || (call.kind.needs === 'absent' && this.calls.some(mayLeaveNothing))) return
    const winner = this.calls.find((other) => other.outcome === 'strict' && haveSameCondition(call, other))
    if (winner) this.#break(5, `${call.value} is there, although ${describe(winner)} has passed in its place`)
  }

  /** The call, the writes that may have replaced it, those that may have replaced these, and so on. */
  #successorsOf(call: Call): Call[] {
    const found = [call]
    for (const earlier of found)
      for (const other of this.calls) if (!found.includes(other) && this.#mayReplace(other, earlier)) found.push(other)
    return found
  }

  #mayReplace(call: Call, old: Call): boolean {
    if (call.outcome === 'not-applied') return false
    // G16 orders only strict writes.
    if (settledAt(call) < old.beganAt) return this.#isLww && (call.outcome === 'weak' || old.outcome !== 'strict')
    const areInTurns = isConditional(call.kind) && isConditional(old.kind) && old.outcome === 'strict'
    if (this.#isLww && !areInTurns) return true
    if (call.read !== null) return call.read.values.includes(old.value ?? '')
    return call.kind.needs !== 'absent'
  }

  #callOf(value: string): Call {
    return this.calls.find((call) => call.value === value) as Call
  }

  #break(rule: number, what: string): void {
    this.breach ??= { rule, what }
  }
}

/** The time by which the write has taken effect, and after which it must not do so again. */
function settledAt({ kind, outcome, attempts, inDoubt, endedAt, seenAt }: Call): number {
  // The Node client awaits an attempt that it has abandoned before it reports a failure, unless a condition binds that.
  if (outcome === 'unknown' && inDoubt === 0 && !isConditional(kind) && !kind.isHttp) return endedAt
  // E3: a write that has only a fence can take effect twice, until its retry has got a strict receipt.
  const countsOnce = kind.hasKey === true || isConditional(kind) || (attempts === 1 && outcome !== 'open')
  const returnedAt = outcome === 'strict' ? endedAt : Infinity
  return countsOnce ? Math.min(seenAt, returnedAt) : returnedAt
}

/** Whether the call has certainly replaced the value of the other. */
function hasReplaced(call: Call, old: Call): boolean {
  if (call.outcome !== 'strict' || call.isBlind || settledAt(old) > call.beganAt) return false
  return call.kind.sends !== 'context' || call.read?.values.includes(old.value ?? '') === true
}

function mayLeaveNothing({ value, kind, outcome }: Call): boolean {
  return (value === null || kind.ttlMs !== undefined) && outcome !== 'not-applied'
}

/** Whether both name the same ETag, or both need an absent key. */
function haveSameCondition(a: Call, b: Call): boolean {
  if (a.kind.needs === 'absent') return b.kind.needs === 'absent'
  return a.kind.sends === 'etag' && b.kind.sends === 'etag' && a.read?.etag === b.read?.etag
}

function describe({ name, number, value }: Call): string {
  return value === null ? `the ${name} in call ${number}` : `the ${name} of ${value}`
}

function listOf(values: readonly string[]): string {
  return values.length === 0 ? 'nothing' : values.join(' and ')
}
