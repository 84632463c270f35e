// The replica's side of a watch: which members are to be notified of changes to which keys. A notification, called a
// nudge, says only that a key has changed; the member then reads the key.
//
// Invariant: while a member's lease lasts, each change is followed by a nudge, which is repeated until it is
// acknowledged.

import type { Replicas } from '../../dynamo/coordinator/replicas.ts'
import { bucketNameOf } from '../../core/bucket-generation.ts'
import { reportIfBug } from '../../errors.ts'
import { type Clock, sleep } from '../../support/ports/clock.ts'
import type { Subject, WatchReply, WatchRequest } from '../../support/protocol/watch-messages.ts'

export interface InterestsDeps {
  readonly self: string
  readonly clock: Clock
  readonly signal: AbortSignal
  readonly replicas: Pick<Replicas, 'request'>
  readonly budgetMs: number
  /** Resolves once the changes so far are durable, so that the reads which follow need not wait. */
  readonly synced: () => Promise<void>
  readonly nudgeSelf: (subjects: readonly Subject[]) => void
}

interface Interest extends Subject {
  /** For each member, when its lease ends. */
  readonly leases: Map<string, number>
}

export const SUBJECTS_PER_MESSAGE = 512
export const LEASE_MS = 60_000
/** Further keys are not registered but reported as new each time, so their watchers read them at every renewal. */
const INTERESTS_MAX = 200_000
const RETRY_MS = 250

export class Interests {
  readonly #deps: InterestsDeps
  /** By bucket and key. */
  readonly #interests = new Map<string, Map<string, Interest>>()
  /** The unsent nudges, by member. A member has an entry while a delivery loop is running for it. */
  readonly #unsent = new Map<string, Set<Interest>>()
  #count = 0

  constructor(deps: InterestsDeps) {
    this.#deps = deps
  }

  register(member: string, { subjects, leaseMs }: WatchRequest): WatchReply {
    const now = this.#deps.clock.monotonic()
    const areNew = subjects.map(({ bucket, key }) => {
      const keys = this.#interests.get(bucket) ?? new Map<string, Interest>()
      let interest = keys.get(key)
      if (interest === undefined) {
        if (this.#count >= INTERESTS_MAX) return true
        interest = { bucket, key, leases: new Map<string, number>() }
        keys.set(key, interest)
        this.#interests.set(bucket, keys)
        this.#count++
        if (this.#count === 1) void this.#expire()
      }
      const isNew = (interest.leases.get(member) ?? 0) <= now
      interest.leases.set(member, now + Math.min(leaseMs, LEASE_MS))
      return isNew
    })
    return { type: 'watch', areNew }
  }

  /** Call after every change of a record. */
  changed(stored: string, key: string): void {
    if (this.#count === 0) return
    const keys = this.#interests.get(bucketNameOf(stored))
    if (keys === undefined) return
    const inKey = keys.get(key)
    // The empty key stands for the whole bucket.
    const inBucket = keys.get('')
    if (inKey) this.#queueNudges(inKey)
    if (inBucket) this.#queueNudges(inBucket)
  }

  #queueNudges(interest: Interest): void {
    for (const member of interest.leases.keys()) {
      const unsent = this.#unsent.get(member)
      if (unsent) unsent.add(interest)
      else void this.#deliver(member, new Set([interest]))
    }
  }

  async #deliver(member: string, unsent: Set<Interest>): Promise<void> {
    const { clock, signal, self, replicas, budgetMs, synced, nudgeSelf } = this.#deps
    this.#unsent.set(member, unsent)
    while (unsent.size > 0 && !signal.aborted) {
      await synced().catch(reportIfBug)
      const taken = unsent.values().take(SUBJECTS_PER_MESSAGE).toArray()
      for (const interest of taken) unsent.delete(interest)
      const subjects = taken.filter(({ leases }) => (leases.get(member) ?? 0) > clock.monotonic())
      if (member === self) nudgeSelf(subjects)
      else if (subjects.length > 0) {
        const { type } = await replicas.request(member, { type: 'nudge', subjects }, { budgetMs })
        if (type === 'nudge') continue
        for (const interest of subjects) unsent.add(interest)
        await sleep(clock, RETRY_MS, signal)
      }
    }
    this.#unsent.delete(member)
  }

  async #expire(): Promise<void> {
    const { clock, signal } = this.#deps
    do {
      await sleep(clock, LEASE_MS / 2, signal)
      const now = clock.monotonic()
      for (const [bucket, keys] of this.#interests) {
        for (const [key, { leases }] of keys) {
          for (const [member, endsAt] of leases) if (endsAt <= now) leases.delete(member)
          if (leases.size === 0 && keys.delete(key)) this.#count--
        }
        if (keys.size === 0) this.#interests.delete(bucket)
      }
    } while (this.#count > 0 && !signal.aborted)
  }
}
