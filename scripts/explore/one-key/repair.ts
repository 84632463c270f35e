// Hinted handoff, anti-entropy and tombstone GC for the one key, each as one step. The replica's own code merges and
// prunes. This file only supplies what `dynamo/repair` would fetch from the peers.

import { IDEMPOTENCY_WINDOW_MS } from '../../../src/core/at-most-once/tokens.ts'
import type { DotSet } from '../../../src/core/causality/dot-set.ts'
import { EMPTY_KEY_STATE, type KeyState } from '../../../src/core/causality/key-state.ts'
import { keyStateDigest } from '../../../src/core/causality/key-state-digest.ts'
import { keyStateOf } from '../../../src/core/causality/record.ts'
import { decodeRecord } from '../../../src/core/causality/record-encoding.ts'
import type { KeyName } from '../../../src/core/ring/partition.ts'
import { invariant } from '../../../src/errors.ts'
import type { Network } from './network.ts'
import type { Node } from './node.ts'
import { CLOCK_BOUND_MS, keyNameOf, type Setup } from './setup.ts'

const CONFIG_VERSION = { membersDigest: 'members', settingsVersion: 0 }

export class Repair {
  readonly primaries: readonly Node[]
  readonly #network: Network
  readonly #name: KeyName
  readonly #mode: Setup['mode']

  constructor(network: Network, { n, mode }: Setup) {
    this.primaries = network.nodes.slice(0, n)
    this.#network = network
    this.#name = keyNameOf(n)
    this.#mode = mode
  }

  keyStateAt(node: Node): KeyState {
    const { partition, bucket, key } = this.#name
    const entry = node.storage.memtable.get(partition, bucket, key)
    return entry ? keyStateOf(decodeRecord(entry.bytes), this.clockAt(node)) : EMPTY_KEY_STATE
  }

  clockAt(node: Node): DotSet {
    return node.storage.clockOf(this.#name.partition)
  }

  /** Delivers the hints and syncs the replicas, among the nodes that are up. */
  run(): void {
    const up = this.#network.nodes.filter((node) => this.#network.isUp(node))
    for (const node of up) this.#deliverHints(node, up)
    const primaries = this.primaries.filter((node) => up.includes(node))
    const pairs = primaries.flatMap((node) => primaries.filter((peer) => peer !== node).map((peer) => ({ node, peer })))
    for (const { node, peer } of pairs) this.#pull(node, peer)
    for (const { node, peer } of pairs) this.#reconcile(node, peer)
  }

  /** Call after `run`, while all nodes are up, so that all replicas have pulled from each other and no hint is left. */
  purge(): void {
    const { partition, bucket, key } = this.#name
    const stable = this.primaries.map((node) => this.clockAt(node).clone()).reduce((a, b) => a.intersect(b))
    for (const { storage, process, wallMs } of this.primaries) {
      const entry = storage.memtable.get(partition, bucket, key)
      if (entry === undefined) continue
      process.replica.maintenance.prune(entry, partition, {
        stable,
        purgeBeforeMs: wallMs - 2 * CLOCK_BOUND_MS,
        forgetTokensBeforeMs: wallMs - IDEMPOTENCY_WINDOW_MS,
        expiredBeforeMs: Infinity,
        mode: this.#mode,
        mayMark: true,
      })
    }
  }

  #deliverHints({ name: self, storage }: Node, up: readonly Node[]): void {
    if (storage.hints.count === 0) return
    for (const hint of storage.hints.get(this.#name)) {
      const target = this.#network.node(hint.target)
      if (!up.includes(target)) continue
      const options = { intent: 'handoff', durable: true, mergedAway: hint.mergedAway } as const
      const result = target.process.service.write(self, this.#name, hint.keyState, CONFIG_VERSION, options)
      invariant('stored' in result, 'a replica with room takes a hint at once')
      storage.hints.remove(hint)
    }
  }

  /** The first two steps of `partition-sync.ts`. */
  #pull(node: Node, peer: Node): void {
    const theirs = this.clockAt(peer)
    if (theirs.isSubsetOf(this.clockAt(node))) return
    const { sync } = node.process.replica
    const keyState = this.keyStateAt(peer)
    const isNew = keyState.versions.some(({ dot }) => !this.clockAt(node).has(dot))
    const showsOnlyInContext = keyState.versions.length === 0 || keyState.tokenTombstones.length > 0
    if (isNew || (showsOnlyInContext && !keyState.seen.isSubsetOf(this.clockAt(node))))
      sync.merge(this.#name, keyState, theirs.clone(), this.#mode)
    sync.joinClock(this.#name.partition, theirs.clone())
  }

  /** Its third step, which compares the records once the clocks are equal. */
  #reconcile(node: Node, peer: Node): void {
    const theirs = this.keyStateAt(peer)
    if (keyStateDigest(theirs) === keyStateDigest(this.keyStateAt(node))) return
    node.process.replica.sync.reconcile(this.#name, theirs, this.clockAt(peer).clone(), this.#mode, false)
  }
}
