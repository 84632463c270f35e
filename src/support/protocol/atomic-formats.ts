// The wire formats of the messages in `atomic-messages.ts`, for `message-table.ts`.

import { type Lock, LOCK_ACTIONS, type Locking } from '../../core/atomic/lock.ts'
import { BALLOT_MAX } from '../../core/atomic/paxos.ts'
import { decodeLock, encodeLock } from '../../core/atomic/register.ts'
import type { CommandToken } from '../../core/atomic/result-window.ts'
import { CONDITIONS, OPS, parseInt64, STATUSES, type Step, type StepResult } from '../../core/atomic/steps.ts'
import { inPlace } from '../../core/bytes.ts'
import type { Content } from '../../core/causality/version.ts'
import { COMBINED_WRITES_MAX } from '../../core/combined-writes.ts'
import { WRITE_NUMBER_MAX, type WriteNumber } from '../../core/write-number.ts'
import type {
  AcceptReply,
  AcceptRequest,
  AtomicAddress,
  CommandReply,
  CommandRequest,
  PrepareReply,
  PrepareRequest,
} from './atomic-messages.ts'
import {
  binary,
  binaryOrNull,
  actor,
  boolean,
  bucket,
  checked,
  enumValue,
  exactly,
  type Fields,
  arrayOf,
  hash,
  integer,
  key,
  label,
  membersDigest,
  listAt,
  reject,
  text,
  tupleAt,
} from './fields.ts'
import { packName } from './key-formats.ts'
import type { Formats } from './layout.ts'

// Enumerations travel as their position in these lists: append only.
const PURPOSES: readonly PrepareRequest['purpose'][] = ['read', 'propose', 'sweep', 'stamped-read']
const VERDICTS: readonly CommandReply['verdict'][] = [
  'done',
  'mismatch',
  'too-old',
  'no-quorum',
  'storage-full',
  'locked',
]

/** The service has stricter limits. */
const TEXT_BYTES_MAX = 2 ** 24

export const PREPARE: Formats<PrepareRequest, PrepareReply> = {
  request: {
    pack(prepare, to) {
      packAddress(prepare, to)
      to.push(PURPOSES.indexOf(prepare.purpose), prepare.ballot, prepare.known)
    },
    parse(fields, at) {
      exactly(fields, at + 8)
      return {
        type: 'prepare',
        bucket: bucket(fields, at),
        key: key(fields, at + 1),
        partition: integer(fields, at + 2),
        membersDigest: membersDigest(fields, at + 3),
        settingsVersion: integer(fields, at + 4, Number.MAX_SAFE_INTEGER),
        purpose: enumValue(fields, at + 5, PURPOSES),
        ballot: whole(fields, at + 6),
        known: whole(fields, at + 7),
      }
    },
  },
  reply: {
    pack(reply, to) {
      to.push(reply.isGranted, reply.highest, reply.ballot, reply.isVote, reply.register && inPlace(reply.register))
      if (reply.sweepStamp !== undefined) to.push(reply.sweepStamp)
    },
    parse(fields, at) {
      const hasStamp = fields.length > at + 5
      exactly(fields, at + (hasStamp ? 6 : 5))
      return {
        type: 'prepare',
        isGranted: boolean(fields, at),
        highest: whole(fields, at + 1),
        ballot: whole(fields, at + 2),
        isVote: boolean(fields, at + 3),
        register: binaryOrNull(fields, at + 4),
        sweepStamp: hasStamp ? whole(fields, at + 5) : undefined,
      }
    },
  },
}

export const ACCEPT: Formats<AcceptRequest, AcceptReply> = {
  request: {
    pack(accept, to) {
      packAddress(accept, to)
      to.push(accept.ballot, accept.after, accept.actor, accept.counter, accept.addsData)
      to.push(accept.register && inPlace(accept.register))
    },
    parse(fields, at) {
      exactly(fields, at + 11)
      return {
        type: 'accept',
        bucket: bucket(fields, at),
        key: key(fields, at + 1),
        partition: integer(fields, at + 2),
        membersDigest: membersDigest(fields, at + 3),
        settingsVersion: integer(fields, at + 4, Number.MAX_SAFE_INTEGER),
        ballot: whole(fields, at + 5),
        after: wholeOrNull(fields, at + 6),
        actor: actor(fields, at + 7),
        counter: whole(fields, at + 8),
        addsData: boolean(fields, at + 9),
        register: binaryOrNull(fields, at + 10),
      }
    },
  },
  reply: {
    pack: (reply, to) => to.push(reply.isGranted, reply.highest, reply.durable),
    parse(fields, at) {
      exactly(fields, at + 3)
      return {
        type: 'accept',
        isGranted: boolean(fields, at),
        highest: whole(fields, at + 1),
        durable: boolean(fields, at + 2),
      }
    },
  },
}

export const COMMAND: Formats<CommandRequest, CommandReply> = {
  request: {
    pack(command, to) {
      const { steps, token, ageMs, locking } = command
      packAddress(command, to)
      to.push(steps.map(packStep), token && packToken(token))
      milliseconds(to, to.push(ageMs) - 1)
      if (locking) to.push(packLocking(locking))
    },
    parse(fields, at) {
      const hasLocking = fields.length > at + 8
      exactly(fields, at + (hasLocking ? 9 : 8))
      return {
        type: 'command',
        bucket: bucket(fields, at),
        key: key(fields, at + 1),
        partition: integer(fields, at + 2),
        membersDigest: membersDigest(fields, at + 3),
        settingsVersion: integer(fields, at + 4, Number.MAX_SAFE_INTEGER),
        steps: listAt(fields, at + 5, step),
        token: tokenOrNull(fields, at + 6),
        ageMs: milliseconds(fields, at + 7),
        locking: hasLocking ? lockingAt(fields, at + 8, key(fields, at + 1)) : undefined,
      }
    },
  },
  reply: {
    pack(reply, to) {
      const answers = reply.answers.map(({ node, answer }) => [node, answer])
      to.push(VERDICTS.indexOf(reply.verdict), reply.mayApply, reply.results.map(packStepResult), answers)
      to.push(reply.granted, reply.durable)
    },
    parse(fields, at) {
      exactly(fields, at + 6)
      return {
        type: 'command',
        verdict: enumValue(fields, at, VERDICTS),
        mayApply: boolean(fields, at + 1),
        results: listAt(fields, at + 2, stepResult),
        answers: listAt(fields, at + 3, acceptorAnswer),
        granted: integer(fields, at + 4),
        durable: integer(fields, at + 5),
      }
    },
  },
}

function packAddress(address: AtomicAddress, to: unknown[]): void {
  packName(address.bucket, address.key, to)
  // A bucket that is not finalized has a negative settings version.
  integer(to, to.push(address.partition, address.membersDigest, address.settingsVersion) - 1, Number.MAX_SAFE_INTEGER)
}

function packLocking({ action, lock, needsSpace, verdict }: Locking): Fields {
  return [LOCK_ACTIONS.indexOf(action), encodeLock(lock), needsSpace, verdict]
}

function lockingAt(parent: Fields, at: number, ownKey: string): Locking {
  const fields = tupleAt(parent, at, 4)
  return {
    action: enumValue(fields, 0, LOCK_ACTIONS),
    key: ownKey,
    lock: lockAt(fields, 1),
    needsSpace: boolean(fields, 2),
    verdict: whole(fields, 3),
  }
}

function lockAt(fields: Fields, at: number): Lock {
  try {
    return decodeLock(binary(fields, at))
  } catch {
    return reject(at, 'a lock')
  }
}

function packStep({ op, condition, versions, content, ttlMs, expiresAtMs, by, needsString, combines }: Step): Fields {
  const to: unknown[] = [OPS.indexOf(op), CONDITIONS.indexOf(condition), checked(versions, whole), packContent(content)]
  millisecondsOrNull(to, to.push(ttlMs) - 1)
  millisecondsOrNull(to, to.push(expiresAtMs) - 1)
  packInt64(by, to)
  if (combines !== undefined) combinedCount(to, to.push(needsString === true, combines) - 1)
  else if (needsString) to.push(true)
  return to
}

function step(list: Fields, at: number): Step {
  const fields = arrayOf(list, at)
  const needsString = fields[7] === true || undefined
  const isCombined = fields.length === 9
  if (isCombined) boolean(fields, 7)
  else exactly(fields, needsString ? 8 : 7)
  return {
    op: enumValue(fields, 0, OPS),
    condition: enumValue(fields, 1, CONDITIONS),
    versions: listAt(fields, 2, whole),
    content: contentOrNull(fields, 3),
    ttlMs: millisecondsOrNull(fields, 4),
    expiresAtMs: millisecondsOrNull(fields, 5),
    by: int64OrNull(fields, 6),
    needsString,
    combines: isCombined ? combinedCount(fields, 8) : undefined,
  }
}

function combinedCount(fields: Fields, at: number): number {
  return integer(fields, at, COMBINED_WRITES_MAX) || reject(at, 'a count from 1')
}

function packStepResult(result: StepResult): Fields {
  const to: unknown[] = [STATUSES.indexOf(result.status), result.existed, result.revision, result.version]
  wholeOrNull(to, to.push(result.writtenAtMs, result.expiresAtMs) - 1)
  to.push(packContent(result.content))
  packInt64(result.sum, to)
  return to
}

function stepResult(list: Fields, at: number): StepResult {
  const fields = tupleAt(list, at, 8)
  return {
    status: enumValue(fields, 0, STATUSES),
    existed: boolean(fields, 1),
    revision: whole(fields, 2),
    version: whole(fields, 3),
    writtenAtMs: whole(fields, 4),
    expiresAtMs: wholeOrNull(fields, 5),
    content: contentOrNull(fields, 6),
    sum: int64OrNull(fields, 7),
  }
}

function packContent(content: Content | null): Fields | null {
  if (content === null) return null
  const fields = [content.contentType, checked(content.meta, pair), inPlace(content.bytes)]
  text(fields, 0, TEXT_BYTES_MAX)
  return fields
}

function contentOrNull(parent: Fields, at: number): Content | null {
  if (parent[at] === null) return null
  const fields = tupleAt(parent, at, 3)
  return { contentType: text(fields, 0, TEXT_BYTES_MAX), meta: listAt(fields, 1, pair), bytes: binary(fields, 2) }
}

function pair(list: Fields, at: number): readonly [string, string] {
  const fields = tupleAt(list, at, 2)
  return [text(fields, 0, TEXT_BYTES_MAX), text(fields, 1, TEXT_BYTES_MAX)]
}

function packToken({ id, fingerprint, write }: CommandToken): Fields {
  if (write === undefined) return [id, fingerprint]
  const fields = [id, fingerprint, write.client, write.number, write.floor]
  writeNumberAt(fields, 2)
  return fields
}

function writeNumberAt(fields: Fields, at: number): WriteNumber {
  const number = integer(fields, at + 1, WRITE_NUMBER_MAX)
  return { client: hash(fields, at), number, floor: integer(fields, at + 2, number) }
}

function tokenOrNull(parent: Fields, at: number): CommandToken | null {
  if (parent[at] === null) return null
  const fields = arrayOf(parent, at)
  const isNumbered = fields.length > 2
  exactly(fields, isNumbered ? 5 : 2)
  const token = { id: hash(fields, 0), fingerprint: label(fields, 1) }
  return isNumbered ? { ...token, write: writeNumberAt(fields, 2) } : token
}

function acceptorAnswer(list: Fields, at: number): CommandReply['answers'][number] {
  const fields = tupleAt(list, at, 2)
  return { node: label(fields, 0), answer: label(fields, 1) }
}

function packInt64(value: bigint | null, to: unknown[]): void {
  if (value !== null && BigInt.asIntN(64, value) !== value) reject(to.length, 'a 64-bit integer')
  to.push(value === null ? null : String(value))
}

function int64OrNull(fields: Fields, at: number): bigint | null {
  return fields[at] === null ? null : (parseInt64(label(fields, at)) ?? reject(at, 'a 64-bit integer'))
}

/** A ballot, a revision, a counter or a time. The limit leaves room to increment it within the safe integers. */
function whole(fields: Fields, at: number): number {
  return integer(fields, at, BALLOT_MAX)
}

function wholeOrNull(fields: Fields, at: number): number | null {
  return fields[at] === null ? null : whole(fields, at)
}

/** A duration or a point in time, small enough that the sum of two is a safe integer. */
function milliseconds(fields: Fields, at: number): number {
  return integer(fields, at, 2 ** 51)
}

function millisecondsOrNull(fields: Fields, at: number): number | null {
  return fields[at] === null ? null : milliseconds(fields, at)
}
