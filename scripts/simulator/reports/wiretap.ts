// Passively decodes the frames between nodes, for traces and diagrams. A message is reported with its send and arrival
// times when its last byte arrives. Messages that never arrive are not reported.

import { crc32 } from 'node:zlib'
import { decodeKeyState } from '../../../src/core/causality/key-state.ts'
import { partitionOf } from '../../../src/core/ring/partition.ts'
import type { BatchedRead } from '../../../src/support/protocol/batch-messages.ts'
import { decodeFrame } from '../../../src/server/node/peer-protocol.ts'
import {
  CHECK_BYTES,
  type Frame,
  LENGTH_BYTES,
  PART,
  type Reply,
  type Request,
} from '../../../src/support/protocol/messages.ts'
import type { Delivery } from '../../../src/simulator/machines/wire.ts'
import { describeVersion } from '../../../src/simulator/reports/describe.ts'

export interface Message {
  readonly from: string
  readonly to: string
  /** Simulated milliseconds. */
  readonly sentAt: number
  readonly cameAt: number
  readonly kind: 'write' | 'hint' | 'read' | 'exchange' | 'reply' | 'other'
  readonly text: string
}

interface Captured {
  readonly bytes: Buffer
  readonly sentAt: number
}

interface Large {
  readonly parts: Buffer[]
  missing: number
  readonly sentAt: number
}

interface Asked {
  readonly kind: Message['kind']
  readonly about: string
}

export class Wiretap {
  readonly #report: (message: Message) => void
  /** For each route, the bytes of an incomplete frame and when they were sent. */
  readonly #rests = new Map<string, Captured>()
  /** For each route, the parts of a large frame that have arrived so far. */
  readonly #larges = new Map<string, Large>()
  /** Requests by sender, receiver and id, because a reply does not repeat what was asked. */
  readonly #asked = new Map<string, Asked>()

  constructor(report: (message: Message) => void) {
    this.#report = report
  }

  capture({ from, to, route, sentAt, cameAt, bytes }: Delivery): void {
    const rest = this.#rests.get(route)
    const all = Buffer.concat([rest?.bytes ?? NOTHING, bytes])
    let at = 0
    let since = rest && rest.bytes.length > 0 ? rest.sentAt : sentAt
    while (all.length - at >= LENGTH_BYTES) {
      const length = all.readUInt32LE(at)
      const end = at + LENGTH_BYTES + (length % PART)
      if (all.length < end) break
      const body = all.subarray(at + LENGTH_BYTES, end)
      const whole = length < PART ? { bytes: body, sentAt: since } : this.#joined(route, body, since)
      const description = whole && this.#describe(whole.bytes, from, to)
      if (description) this.#report({ from, to, sentAt: whole.sentAt, cameAt, ...description })
      at = end
      since = sentAt
    }
    this.#rests.set(route, { bytes: all.subarray(at), sentAt: since })
  }

  /**
   * Returns the large frame that this part completes, or null if parts are missing. The first part starts with the
   * frame's length.
   */
  #joined(route: string, part: Buffer, sentAt: number): Captured | null {
    let large = this.#larges.get(route)
    if (!large) {
      if (part.length < LENGTH_BYTES) return { bytes: part, sentAt }
      large = { parts: [], missing: LENGTH_BYTES + part.readUInt32LE(0), sentAt }
      this.#larges.set(route, large)
    }
    large.parts.push(part)
    large.missing -= part.length
    if (large.missing > 0) return null
    this.#larges.delete(route)
    return { bytes: Buffer.concat(large.parts).subarray(LENGTH_BYTES), sentAt: large.sentAt }
  }

  /** Returns null for heartbeats. */
  #describe(bytes: Buffer, from: string, to: string): Description | null {
    if (bytes.length < CHECK_BYTES || crc32(bytes.subarray(CHECK_BYTES)) !== bytes.readUInt32LE(0))
      return { kind: 'other', text: 'corrupt' }
    let frame: Frame
    try {
      frame = decodeFrame(bytes.subarray(CHECK_BYTES))
    } catch {
      return { kind: 'other', text: 'not a frame' }
    }
    if (frame.type === 'request') {
      const { request, id } = frame
      const description = describeRequest(request)
      const keys = 'key' in request ? [request.key] : 'keys' in request ? request.keys : null
      const about = keys && 'bucket' in request ? `${request.bucket}/${keys.join()}` : request.type
      this.#asked.set(`${from}>${to} ${id}`, { kind: description.kind, about })
      return description
    }
    if (frame.type === 'reply') {
      const asked = this.#asked.get(`${to}>${from} ${frame.id}`)
      if (!asked) return { kind: 'other', text: 'a reply without a request' }
      const { kind, text } = describeReply(frame.reply)
      return { kind: kind === 'reply' && asked.kind === 'other' ? 'other' : kind, text: `${asked.about}: ${text}` }
    }
    if (frame.type === 'heartbeat') return null
    return { kind: 'other', text: frame.type }
  }
}

const NOTHING = Buffer.alloc(0)

type Description = Pick<Message, 'kind' | 'text'>

function versionsIn(keyState: Uint8Array): string {
  return decodeKeyState(keyState).versions.map(describeVersion).join(' and ')
}

function describeRequest(request: Request): Description {
  switch (request.type) {
    case 'write': {
      const versions = decodeKeyState(request.keyState).versions.map(describeVersion).join(' and ')
      const what = `${request.bucket}/${request.key} ${versions || 'causal context only'}`
      if (request.hintFor !== null) return { kind: 'hint', text: `hint for ${request.hintFor}: ${what}` }
      return { kind: 'write', text: `${request.intent === 'client' ? 'write' : request.intent} ${what}` }
    }
    case 'read':
      return { kind: 'read', text: `read ${request.bucket}/${request.key}${request.fallback ? ' from hints' : ''}` }
    case 'write-batch': {
      const writes = request.keyStates.map(
        (keyState, at) => `${request.bucket}/${request.keys[at]} ${versionsIn(keyState)}`,
      )
      return { kind: 'write', text: `write ${writes.join('; ')}` }
    }
    case 'read-batch':
      return { kind: 'read', text: `read ${request.bucket}/${request.keys.join(', ')}` }
    case 'compare':
      // Digest comparisons are frequent, so only those that find a difference are drawn.
      return { kind: 'other', text: 'compare' }
    case 'exchange':
    case 'tree':
      return { kind: 'exchange', text: `${request.type} of partition ${partitionOf(request.partition)}` }
    default:
      return { kind: 'other', text: request.type }
  }
}

function describeReply(reply: Reply): Description {
  switch (reply.type) {
    case 'write':
      return { kind: 'reply', text: `${reply.outcome}${reply.durable ? ', durable' : ''}` }
    case 'read': {
      const versions = reply.keyState === null ? [] : decodeKeyState(reply.keyState).versions.map(describeVersion)
      return {
        kind: 'reply',
        text: reply.keyState === null ? 'same digest, or no record' : versions.join(' and ') || 'no version',
      }
    }
    case 'write-batch':
      return {
        kind: 'reply',
        text: reply.results
          .map((one) => (typeof one === 'number' ? 'stored' : (one?.outcome ?? 'send alone')))
          .join('; '),
      }
    case 'read-batch': {
      const describe = (one: BatchedRead | true | null): string =>
        one === null
          ? 'send alone'
          : one === true
            ? 'same digest'
            : one.keyState
              ? versionsIn(one.keyState)
              : 'no record'
      return { kind: 'reply', text: reply.results.map(describe).join('; ') }
    }
    case 'refused':
      return { kind: 'reply', text: `refused: ${reply.reason}` }
    case 'exchange': {
      const records = reply.records.map(({ bucket, key, keyState }) => `${bucket}/${key} ${versionsIn(keyState)}`)
      return { kind: 'exchange', text: records.length === 0 ? 'no missing records' : records.join('; ') }
    }
    case 'compare':
      return { kind: reply.equal ? 'other' : 'exchange', text: reply.equal ? 'equal' : 'differs' }
    default:
      return { kind: 'other', text: reply.type }
  }
}
