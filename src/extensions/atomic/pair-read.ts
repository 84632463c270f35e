// Reads several keys at one instant in one round trip. That is possible if this node and one peer are a quorum of every
// key, as they are in a cluster of up to three members.
//
// This node reads its votes, the peer confirms in one step that it has the same, and this node then finds its own
// unchanged. So at the peer's step, a quorum held each of those votes. Each was therefore chosen, and no later one was,
// because that needs the vote of one of the two. Without the last look, this node could have voted meanwhile for a later
// write of one key, which others may have seen before the vote for another key was chosen.
//
// More keys than one message holds are confirmed twice. A vote never returns once it is replaced, so the peer held all
// of them between the two passes.
//
// A key without a register may have been written and swept in between, which the acceptor's sweep stamp would show.

import { holds, type KeyState } from '../../core/causality/key-state.ts'
import type { KeyName } from '../../core/ring/partition.ts'
import { type KeyPlan, keyNameIn } from '../../dynamo/coordinator/plan.ts'
import { nearFirst } from '../../dynamo/coordinator/read/read-targets.ts'
import { readBatchOf } from '../../dynamo/coordinator/replicas/batch-requests.ts'
import { BATCH_KEYS_MAX, type ReadBatchRequest } from '../../support/protocol/batch-messages.ts'
import type { CommandTally } from '../key-commands/job.ts'
import { majorityOf } from './model/paxos.ts'
import { decodeRegister, type Register } from './model/register.ts'
import type { PaxosRoundDeps } from './paxos-round.ts'

export type PairReadDeps = Pick<PaxosRoundDeps, 'clock' | 'acceptor' | 'replicas' | 'hedgeMs'>

export interface PairRead {
  /** In the order of the keys. */
  readonly registers: readonly (Register | null)[]
  readonly tally: CommandTally
}

type Quorum = readonly [self: string] | readonly [self: string, peer: string]

interface OwnVote {
  readonly name: KeyName
  readonly expect: { readonly keyState: KeyState | null; digest: string | null }
  readonly sweepStamp: number
}

/** Returns null if the shortcut does not apply or proves nothing, and if the registers have more than `bytesMax`. */
export async function readWithPeer(
  deps: PairReadDeps,
  plan: KeyPlan,
  keys: readonly string[],
  bytesMax: number,
): Promise<PairRead | null> {
  const names = keys.map((key) => keyNameIn(plan, key))
  const quorums = quorumsOfAll(deps, plan, names)
  const votes = quorums.length === 0 ? null : ownVotes(deps, names, bytesMax, true)
  if (votes === null) return null
  const quorum = await confirmingQuorum(deps, plan, quorums, votes)
  if (quorum === null) return null
  const registers = votes.map(({ expect }) => {
    const bytes = expect.keyState?.versions[0]?.content?.bytes
    return bytes ? decodeRegister(bytes) : null
  })
  const answers = quorum.map((node) => ({ node, answer: 'answered' }))
  return { registers, tally: { answers, granted: quorum.length, durable: 0 } }
}

/** The first of the quorums that held these votes at one instant. */
async function confirmingQuorum(
  deps: PairReadDeps,
  { name, options, deadlineAt }: KeyPlan,
  quorums: readonly Quorum[],
  votes: readonly OwnVote[],
): Promise<Quorum | null> {
  const { replicas, clock, hedgeMs } = deps
  const configVersion = replicas.configVersionOf(name.bucket)
  if (configVersion === null) return null
  const requests: ReadBatchRequest[] = []
  for (let at = 0; at < votes.length; at += BATCH_KEYS_MAX)
    requests.push(readBatchOf(votes.slice(at, at + BATCH_KEYS_MAX), configVersion, true))
  const confirms = async (peer: string, request: ReadBatchRequest): Promise<boolean> => {
    const budgetMs = Math.max(1, Math.min(hedgeMs, deadlineAt - clock.monotonic()))
    const reply = await replicas.request(peer, request, { budgetMs, trace: options.trace ?? null })
    return reply.type === 'read-batch' && request.keys.every((_, at) => reply.results[at] === true)
  }
  const confirmsAll = async (peer: string): Promise<boolean> =>
    !(await Promise.all(requests.map((request) => confirms(peer, request)))).includes(false)
  for (const quorum of quorums) {
    const [, peer] = quorum
    if (peer === undefined) return quorum
    // Right after a write, one of the peers may not have synced its vote yet.
    if (!(await confirmsAll(peer)) || (requests.length > 1 && !(await confirmsAll(peer)))) continue
    const { membersDigest, settingsVersion } = replicas.configVersionOf(name.bucket) ?? {}
    if (membersDigest !== configVersion.membersDigest || settingsVersion !== configVersion.settingsVersion) return null
    const names = votes.map((vote) => vote.name)
    const again = ownVotes(deps, names, Infinity, false)
    return again?.every((vote, at) => isSameVote(vote, votes[at] as OwnVote)) ? quorum : null
  }
  return null
}

/** The quorums that all the keys have, and that this node forms alone or with one peer. The nearest comes first. */
function quorumsOfAll({ replicas }: PairReadDeps, plan: KeyPlan, names: readonly KeyName[]): readonly Quorum[] {
  const { ring, self, primaries } = plan
  if (majorityOf(primaries.length) > 2) return []
  let peers = nearFirst(replicas, plan, primaries, 2).filter(
    (member) => member !== self && replicas.reachable(member) && !replicas.hedges.silent.has(member),
  )
  for (const { partition } of names) {
    const { readers, others } = ring.quorumsOf(partition)
    if (others !== null || readers.length !== primaries.length || !readers.includes(self)) return []
    if (!peers.every((peer) => readers.includes(peer))) peers = peers.filter((peer) => readers.includes(peer))
  }
  return primaries.length === 1 ? [[self]] : peers.map((peer) => [self, peer])
}

/** Null unless this node has a durable vote or no record for each key. Without `copies`, the values must not be used. */
function ownVotes(
  { replicas, acceptor }: PairReadDeps,
  names: readonly KeyName[],
  bytesMax: number,
  copies: boolean,
): OwnVote[] | null {
  const how = { isPaxosRead: true, withSeen: false, copies, loadBytesLeft: 0 }
  const read = replicas.localReader((names[0] as KeyName).bucket, how)
  const votes: OwnVote[] = []
  let bytes = 0
  for (const name of names) {
    const own = read?.(name, null)
    if (typeof own !== 'object' || own instanceof Promise) return null
    bytes += own.keyState?.versions[0]?.content?.bytes.length ?? 0
    if (bytes > bytesMax) return null
    const sweepStamp = own.keyState === null ? acceptor.sweepStampOf(name.partition) : 0
    votes.push({ name, expect: { keyState: own.keyState, digest: null }, sweepStamp })
  }
  return votes
}

function isSameVote(a: OwnVote, b: OwnVote): boolean {
  const [version] = a.expect.keyState?.versions ?? []
  if (version !== undefined) return holds(b.expect.keyState?.versions ?? [], version.dot)
  return a.expect.keyState === null && b.expect.keyState === null && a.sweepStamp === b.sweepStamp
}
