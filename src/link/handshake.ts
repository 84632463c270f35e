// Who is at the other end: both sides say hello, then prove that they know the secret, over both hellos and their own role.
// Decides whether the peer is of our cluster; whether it is admitted is cluster's decision. Knows nothing of connections.
// Invariant: nothing that the peer said is believed before its proof was checked, so a replayed or reflected proof is worthless.

import { createHmac, timingSafeEqual } from 'node:crypto'
import { encodeFrame } from '../protocol/codec.ts'
import { PROTOCOL_VERSION } from '../protocol/messages.ts'
import type { Frame, GoodbyeFrame, HelloFrame, ProofFrame } from '../protocol/messages.ts'

export type Role = 'initiator' | 'acceptor'

export type HandshakeStep =
  | { readonly step: 'prove'; readonly proof: ProofFrame }
  | { readonly step: 'greeted'; readonly hello: HelloFrame }
  | { readonly step: 'refuse'; readonly reason: GoodbyeFrame['reason']; readonly detail: string }
  /** The peer is of another cluster and has proven the secret. */
  | { readonly step: 'foreign'; readonly hello: HelloFrame }
  /** The other end is this very process: an address of ours. */
  | { readonly step: 'self' }
  /** It is the peer's turn: to prove the secret, or to say that it ran under this name and on this storage before. */
  | { readonly step: 'wait' }

/**
 * A peer sends no proof once it sees another cluster id. To authenticate a peer of another cluster, this side leaves the id out of its
 * hello and withholds its own proof, so the peer proves the secret and never admits this node.
 *
 * - `open`: the hello is sent at once, as it is.
 * - `anonymous`: it is sent at once, without the id.
 * - `deferred`: it is sent after the peer's, and without the id if that is of another cluster. Only acceptors defer, or both would wait.
 */
export type Opening = 'open' | 'anonymous' | 'deferred'

export const SECRETS_DIFFER = 'the secrets differ; --secret must be the same on all nodes'
export const CLUSTER_IDS_DIFFER = 'the cluster ids differ'

/** The lowest version that this one still speaks. */
const VERSION_MIN = 8

export class Handshake {
  readonly #role: Role
  readonly hello: HelloFrame
  readonly #send: (hello: HelloFrame, bytes: Uint8Array) => void
  /** This side's hello as it was sent; null until then. */
  #sent: Uint8Array | null = null
  #isAnonymous = false
  readonly #expected: string | null
  readonly #secrets: readonly string[]
  #peer: HelloFrame | null = null
  #transcript: Uint8Array = new Uint8Array(0)
  #isProven = false

  /** `expected`: the member that this connection was opened for. The first secret proves, any of them is accepted. */
  constructor(
    role: Role,
    hello: HelloFrame,
    expected: string | null,
    secrets: readonly string[],
    send: (hello: HelloFrame, bytes: Uint8Array) => void,
  ) {
    this.#role = role
    this.hello = hello
    this.#expected = expected
    this.#secrets = secrets
    this.#send = send
  }

  begin(opening: Opening): void {
    if (opening !== 'deferred') this.#sendHello(opening === 'anonymous')
  }

  #sendHello(isAnonymous: boolean): Uint8Array {
    const hello = isAnonymous ? { ...this.hello, clusterId: null } : this.hello
    this.#isAnonymous = isAnonymous
    this.#sent = encodeFrame(hello)
    this.#send(hello, this.#sent)
    return this.#sent
  }

  /** The peer's hello, not yet proven. */
  get claimed(): HelloFrame | null {
    return this.#peer
  }

  /** The peer knows the secret. What a stranger says is nobody's word. */
  get isProven(): boolean {
    return this.#isProven
  }

  receive(frame: Frame, body: Uint8Array): HandshakeStep {
    if (frame.type === 'hello' && this.#peer === null) return this.#receiveHello(frame, body)
    if (frame.type === 'proof' && this.#peer !== null) return this.#receiveProof(frame, this.#peer)
    return { step: 'refuse', reason: 'protocol', detail: `${frame.type} during the handshake` }
  }

  #receiveHello(hello: HelloFrame, body: Uint8Array): HandshakeStep {
    this.#peer = hello
    const mine = this.hello
    const sent = this.#sent ?? this.#sendHello(isForeign(hello, mine))
    if (Buffer.compare(hello.nonce, mine.nonce) === 0) {
      return { step: 'refuse', reason: 'protocol', detail: 'my own nonce came back' }
    }
    if (Math.min(hello.version, PROTOCOL_VERSION) < VERSION_MIN) {
      return { step: 'refuse', reason: 'protocol', detail: `version ${hello.version} is no longer spoken` }
    }
    if (hello.clusterName !== mine.clusterName) {
      return { step: 'refuse', reason: 'wrong-cluster', detail: clusterNamesDiffer(mine, hello) }
    }
    this.#transcript = this.#role === 'initiator' ? join(sent, body) : join(body, sent)
    if (isForeign(hello, mine))
      return this.#isAnonymous
        ? { step: 'wait' }
        : { step: 'refuse', reason: 'wrong-cluster', detail: CLUSTER_IDS_DIFFER }
    if (this.#isAnonymous) return { step: 'refuse', reason: 'closing', detail: 'another peer was expected here' }
    const proof = this.#secrets[0] === undefined ? new Uint8Array(0) : this.#prove(this.#secrets[0], this.#role)
    return { step: 'prove', proof: { type: 'proof', proof } }
  }

  #receiveProof(frame: ProofFrame, hello: HelloFrame): HandshakeStep {
    if (!this.#proven(frame.proof)) return { step: 'refuse', reason: 'bad-secret', detail: SECRETS_DIFFER }
    const mine = this.hello
    if (this.#isAnonymous) {
      // A caller that asks for another name has reached a reused address.
      const isForThisNode = hello.to === null || hello.to === mine.name
      return isForThisNode
        ? { step: 'foreign', hello }
        : { step: 'refuse', reason: 'wrong-cluster', detail: CLUSTER_IDS_DIFFER }
    }
    this.#isProven = true
    if (hello.name === mine.name && hello.storage === mine.storage) {
      if (incarnationOf(hello) === incarnationOf(mine)) return { step: 'self' }
      return isLater(hello, mine) ? refuseDuplicate(hello) : { step: 'wait' }
    }
    if (this.#expected !== null && hello.name !== this.#expected) {
      return { step: 'refuse', reason: 'wrong-peer', detail: `asked for ${this.#expected}, found ${hello.name}` }
    }
    if (hello.to !== null && hello.to !== mine.name) {
      return { step: 'refuse', reason: 'wrong-peer', detail: `this is ${mine.name}, not ${hello.to}` }
    }
    return { step: 'greeted', hello }
  }

  #proven(proof: Uint8Array): boolean {
    if (this.#secrets.length === 0) return proof.length === 0
    const role = this.#role === 'initiator' ? 'acceptor' : 'initiator'
    return this.#secrets.some((secret) => {
      const wanted = this.#prove(secret, role)
      return wanted.length === proof.length && timingSafeEqual(wanted, proof)
    })
  }

  #prove(secret: string, role: Role): Uint8Array {
    return createHmac('sha256', secret).update(`quorate ${role}\n`).update(this.#transcript).digest()
  }
}

/**
 * A nonce: 8 bytes that stay the same for one run of a process, the number of the connection in that run, and 12 fresh bytes.
 * The first two let both ends agree on which of several connections is the latest.
 */
const INCARNATION_BYTES = 8
const STARTED_AT_BYTES = 6

/** Of a process that starts now: the greater, the later. `chance`: two bytes for those that start at once. */
export function newIncarnation(nowMs: number, chance: Uint8Array): Uint8Array {
  const startedAt = Buffer.alloc(STARTED_AT_BYTES)
  startedAt.writeUIntBE(Math.max(0, Math.floor(nowMs)), 0, STARTED_AT_BYTES)
  return Buffer.concat([startedAt, chance], INCARNATION_BYTES)
}

/** Which of two runs under one name began later. */
export function isLater(hello: HelloFrame, than: HelloFrame): boolean {
  return incarnationOf(hello) > incarnationOf(than)
}

export function nonceOf(incarnation: Uint8Array, connection: number, fresh: Uint8Array): Uint8Array {
  const nonce = Buffer.concat([incarnation, Buffer.alloc(4), fresh])
  nonce.writeUInt32BE(connection >>> 0, INCARNATION_BYTES)
  return nonce
}

export const FRESH_BYTES = 12

/** The number of the connection within its process's run. */
export function connectionNumberOf(hello: HelloFrame): number {
  return Buffer.from(hello.nonce).readUInt32BE(INCARNATION_BYTES)
}

/** Which run of the peer's process this hello is from. */
export function incarnationOf(hello: HelloFrame): string {
  return Buffer.from(hello.nonce.subarray(0, INCARNATION_BYTES)).toString('hex')
}

/** Whether two hellos are of different clusters that have the same name. */
function isForeign(hello: HelloFrame, mine: HelloFrame): boolean {
  const areFormed = hello.clusterId !== null && mine.clusterId !== null
  return areFormed && hello.clusterId !== mine.clusterId && hello.clusterName === mine.clusterName
}

export function clusterNamesDiffer(...sides: readonly Pick<HelloFrame, 'name' | 'clusterName'>[]): string {
  const names = sides.map(({ name, clusterName }) => `${printable(name, 63)} has "${printable(clusterName, 63)}"`)
  return `the cluster names differ (${names.join(', ')}); --cluster must be the same on all nodes`
}

/** Text from an unauthenticated peer, made safe for logs and terminals. */
export function printable(text: string, lengthMax: number): string {
  return text.slice(0, lengthMax).replaceAll(/[\p{C}\p{Zl}\p{Zp}]/gu, '?')
}

function refuseDuplicate(hello: HelloFrame): HandshakeStep {
  return {
    step: 'refuse',
    reason: 'name-taken',
    detail: `another process runs as ${hello.name} already, on the storage that this one has a copy of`,
  }
}

// Each with its length, so that no two pairs of hellos give the same bytes.
function join(first: Uint8Array, second: Uint8Array): Uint8Array {
  const lengths = Buffer.alloc(8)
  lengths.writeUInt32LE(first.length, 0)
  lengths.writeUInt32LE(second.length, 4)
  return Buffer.concat([lengths, first, second])
}
