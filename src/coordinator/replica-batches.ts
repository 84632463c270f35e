// Collects the plain reads and clients' writes that one turn of the event loop sends to a peer, and sends those of one
// bucket as one request. A batch costs one frame, checksum, timeout and wait for the peer's fsync, whatever its size.
// Links send nothing before the end of the turn anyway, so collecting adds no delay.
//
// Invariant: every request gets exactly one answer, which is one that it could have got alone. Whatever is unusual
// (a refusal, a stale member table, a bootstrapping replica) is handled by sending the request alone after all.

import { encodeKeyState } from '../core/causality/key-state.ts'
import type { HybridTime } from '../core/causality/hybrid-clock.ts'
import type { Schedule } from '../link/outbox.ts'
import { BATCH_KEYS_MAX, type ReadBatchRequest, type WriteBatchRequest } from '../protocol/batch-messages.ts'
import type { ReplyOf } from '../protocol/messages.ts'
import type { KeyName } from '../replica/replica.ts'
import type { Basis } from '../replica/replica-service.ts'
import {
  batchedReadAnswer,
  type Loss,
  orLoss,
  type OutgoingWrite,
  type ReadAnswer,
  remoteWriteAnswer,
  type ReplicaRead,
  type WriteAnswer,
} from './replica-answers.ts'

export interface Batching {
  readonly schedule: Schedule
  /** Fewer requests than this are sent alone. */
  readonly keysMin: number
  /** Whether the member's feature level includes batches. */
  readonly isUnderstoodBy: (member: string) => boolean
}

/** What the reads of one turn share. */
export interface OpenReads {
  /** The peer that the first of them asks. */
  readonly peer: string
  /** A random number from 0 to 1, drawn by the first read that needs it. */
  draw: number | undefined
}

/** Sends batches, and the requests that cannot travel in one. */
export interface ReplicaSender {
  readAlone(member: string, question: ReplicaRead, deadlineAt: number, done: (answer: ReadAnswer) => void): void
  writeAlone(member: string, write: OutgoingWrite, deadlineAt: number, done: (answer: WriteAnswer) => void): void
  /** Null while the bucket is being finalized. */
  basisOf(bucket: string): Basis | null
  monotonic(): number
  send<R extends ReadBatchRequest | WriteBatchRequest>(
    member: string,
    request: R,
    budgetMs: number,
    done: (answer: ReplyOf[R['type']] | Loss, time?: HybridTime) => void,
  ): void
}

/** The requests of a batch share the latest of their deadlines, so these may differ only by this much. */
const DEADLINES_APART_MS_MAX = 50
/** A larger value gains nothing from a batch. */
const VALUE_BYTES_MAX = 16 << 10
/** A batch takes no further write beyond this, so that the link need not send it in parts. */
const BATCH_BYTES_MAX = 64 << 10

interface Read {
  readonly question: ReplicaRead
  readonly deadlineAt: number
  readonly done: (answer: ReadAnswer) => void
}

interface Write {
  readonly write: OutgoingWrite
  readonly deadlineAt: number
  readonly done: (answer: WriteAnswer) => void
}

interface Batch<Item> {
  readonly member: string
  readonly bucket: string
  readonly durable: boolean
  /** The deadline of its first request. */
  readonly deadlineAt: number
  readonly items: Item[]
  bytes: number
}

export class ReplicaBatches {
  /** Null until a read is added in this turn. */
  openReads: OpenReads | null = null
  readonly #batching: Batching
  readonly #sender: ReplicaSender
  #reads: Batch<Read>[] = []
  #writes: Batch<Write>[] = []
  #isScheduled = false

  constructor(batching: Batching, sender: ReplicaSender) {
    this.#batching = batching
    this.#sender = sender
  }

  /** Returns false if the read must be sent alone. */
  addRead(member: string, question: ReplicaRead, deadlineAt: number, done: Read['done']): boolean {
    if (question.fallback || question.mustInclude !== null || isSampled(question.trace)) return false
    this.openReads ??= { peer: member, draw: undefined }
    this.#batchFor(this.#reads, member, question.name, false, deadlineAt).items.push({ question, deadlineAt, done })
    return true
  }

  /** Returns false if the write must be sent alone. */
  addWrite(member: string, write: OutgoingWrite, deadlineAt: number, done: Write['done']): boolean {
    if (write.intent !== 'client' || write.mergedAway || isSampled(write.trace)) return false
    const bytes = roughBytesOf(write)
    if (bytes > VALUE_BYTES_MAX) return false
    const batch = this.#batchFor(this.#writes, member, write.name, write.durable, deadlineAt)
    batch.items.push({ write, deadlineAt, done })
    batch.bytes += bytes
    return true
  }

  #batchFor<Item>(
    batches: Batch<Item>[],
    member: string,
    { bucket }: KeyName,
    durable: boolean,
    deadlineAt: number,
  ): Batch<Item> {
    for (let at = batches.length - 1; at >= 0; at--) {
      const batch = batches[at] as Batch<Item>
      if (batch.member !== member || batch.bucket !== bucket || batch.durable !== durable) continue
      if (Math.abs(batch.deadlineAt - deadlineAt) > DEADLINES_APART_MS_MAX) continue
      if (batch.items.length < BATCH_KEYS_MAX && batch.bytes < BATCH_BYTES_MAX) return batch
      break
    }
    const batch = { member, bucket, durable, deadlineAt, items: [], bytes: 0 }
    batches.push(batch)
    if (!this.#isScheduled) this.#batching.schedule(this.#flush)
    this.#isScheduled = true
    return batch
  }

  readonly #flush = (): void => {
    const [reads, writes] = [this.#reads, this.#writes]
    this.#reads = []
    this.#writes = []
    this.openReads = null
    this.#isScheduled = false
    const now = this.#sender.monotonic()
    for (const batch of reads) this.#sendReads(batch, now)
    // A write goes to several peers, and is encoded once.
    const encoded = new Map<OutgoingWrite, Uint8Array>()
    for (const batch of writes) this.#sendWrites(batch, now, encoded)
  }

  /** Null if the requests must be sent alone. */
  #termsOf({ member, bucket, items }: Batch<Read | Write>, now: number): { basis: Basis; budgetMs: number } | null {
    if (items.length < this.#batching.keysMin || !this.#batching.isUnderstoodBy(member)) return null
    let budgetMs = 0
    for (const { deadlineAt } of items) {
      if (deadlineAt <= now) return null
      budgetMs = Math.max(budgetMs, deadlineAt - now)
    }
    const basis = this.#sender.basisOf(bucket)
    return basis && { basis, budgetMs }
  }

  #sendReads(batch: Batch<Read>, now: number): void {
    const { member, bucket, items } = batch
    const alone = ({ question, deadlineAt, done }: Read): void =>
      this.#sender.readAlone(member, question, deadlineAt, done)
    const terms = this.#termsOf(batch, now)
    if (terms === null) return items.forEach(alone)
    const request: ReadBatchRequest = {
      type: 'read-batch',
      bucket,
      ...terms.basis,
      keys: items.map(({ question }) => question.name.key),
      partitions: items.map(({ question }) => question.name.partition),
      expectDigests: items.map(({ question }) => question.expect?.digest ?? null),
    }
    this.#sender.send(member, request, terms.budgetMs, (reply, time = 0) => {
      if (reply.type !== 'read-batch' || reply.results.length !== items.length) return failAll(items, reply)
      items.forEach((item, at) => {
        const result = reply.results[at] ?? null
        if (result === null) alone(item)
        else item.done(batchedReadAnswer(item.question.expect, result, time))
      })
    })
  }

  #sendWrites(batch: Batch<Write>, now: number, encoded: Map<OutgoingWrite, Uint8Array>): void {
    const { member, bucket, durable, items } = batch
    const alone = ({ write, deadlineAt, done }: Write): void => this.#sender.writeAlone(member, write, deadlineAt, done)
    const terms = this.#termsOf(batch, now)
    if (terms === null) return items.forEach(alone)
    const encode = ({ write }: Write): Uint8Array => {
      let bytes = encoded.get(write)
      if (bytes === undefined) encoded.set(write, (bytes = encodeKeyState(write.keyState)))
      return bytes
    }
    const request: WriteBatchRequest = {
      type: 'write-batch',
      bucket,
      ...terms.basis,
      keys: items.map(({ write }) => write.name.key),
      partitions: items.map(({ write }) => write.name.partition),
      durable,
      keyStates: items.map(encode),
    }
    this.#sender.send(member, request, terms.budgetMs, (reply) => {
      if (reply.type !== 'write-batch' || reply.results.length !== items.length) return failAll(items, reply)
      items.forEach((item, at) => {
        const result = reply.results[at] ?? null
        if (result === null) alone(item)
        else item.done(orLoss(() => remoteWriteAnswer(item.write, result)))
      })
    })
  }
}

function roughBytesOf({ name, keyState: { versions, seen, tokenTombstones } }: OutgoingWrite): number {
  let bytes = name.key.length + 32 * (versions.length + seen.intervalCount + tokenTombstones.length)
  for (const { content } of versions) {
    if (content === null) continue
    bytes += content.bytes.length + content.contentType.length
    for (const [name, value] of content.meta) bytes += name.length + value.length
  }
  return bytes
}

/** A batch carries no `traceparent`, so a request that is being traced travels alone. */
function isSampled(trace: string | null | undefined): boolean {
  return typeof trace === 'string' && /^..-.{32}-.{16}-.[13579bdf]/.test(trace)
}

/** A reply with the wrong number of results says nothing about any key. */
function failAll(
  items: readonly { readonly done: (loss: Loss) => void }[],
  reply: Loss | ReplyOf['read-batch' | 'write-batch'],
): void {
  const loss: Loss = 'results' in reply ? { type: 'failed' } : reply
  for (const { done } of items) done(loss)
}
