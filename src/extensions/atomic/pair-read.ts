// Reads several keys at one instant in one round trip. That is possible if this node and one peer are a quorum of every
// key, as they are in a cluster of up to three members.
//
// This node reads its votes, the peer confirms in one step that it has the same, and this node then finds its own
// unchanged. So at the peer's step, a quorum held each of those votes. Each was therefore chosen, and no later one was,
// because that needs the vote of one of the two. Without the last look, this node could have voted meanwhile for a later
// write of one key, which others may have seen before the vote for another key was chosen.
//
// A key without a register may have been written and swept in between, which the acceptor's sweep stamp would show.

import { holds, type KeyState } from '../../core/causality/key-state.ts'
import type { KeyName } from '../../core/ring/partition.ts'
import { type KeyPlan, keyNameIn } from '../../dynamo/coordinator/plan.ts'
import { nearFirst } from '../../dynamo/coordinator/read/read-targets.ts'
import { readBatchOf } from '../../dynamo/coordinator/replicas/batch-requests.ts'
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
  const { replicas, clock, hedgeMs } = deps
  const names = keys.map((key) => keyNameIn(plan, key))
  const quorum = quorumOfAll(deps, plan, names)
  const configVersion = replicas.configVersionOf(plan.name.bucket)
  const votes = quorum && ownVotes(deps, names, bytesMax, true)
  if (quorum === null || configVersion === null || votes === null) return null

  const [, peer] = quorum
  if (peer !== undefined) {
    const budgetMs = Math.min(hedgeMs, plan.deadlineAt - clock.monotonic())
    const options = { budgetMs: Math.max(1, budgetMs), trace: plan.options.trace ?? null }
    const reply = await replicas.request(peer, readBatchOf(votes, configVersion, true), options)
    const isConfirmed = reply.type === 'read-batch' && votes.every((_, at) => reply.results[at] === true)
    const current = replicas.configVersionOf(plan.name.bucket)
    const isSameCluster =
      current?.membersDigest === configVersion.membersDigest &&
      current.settingsVersion === configVersion.settingsVersion
    const again = isConfirmed && isSameCluster ? ownVotes(deps, names, Infinity, false) : null
    if (!again?.every((vote, at) => isSameVote(vote, votes[at] as OwnVote))) return null
  }
  const registers = votes.map(({ expect }) => {
    const bytes = expect.keyState?.versions[0]?.content?.bytes
    return bytes ? decodeRegister(bytes) : null
  })
  const answers = quorum.map((node) => ({ node, answer: 'answered' }))
  return { registers, tally: { answers, granted: quorum.length, durable: 0 } }
}

/** This node, and the peer that makes it a quorum of every key unless it is one alone. Null if there is no such peer. */
function quorumOfAll({ replicas }: PairReadDeps, plan: KeyPlan, names: readonly KeyName[]): readonly string[] | null {
  const { ring, self, primaries } = plan
  if (majorityOf(primaries.length) > 2) return null
  let peers = nearFirst(replicas, plan, primaries, 2).filter(
    (member) => member !== self && replicas.reachable(member) && !replicas.hedges.silent.has(member),
  )
  for (const { partition } of names) {
    const { readers, others } = ring.quorumsOf(partition)
    if (others !== null || readers.length !== primaries.length || !readers.includes(self)) return null
    if (!peers.every((peer) => readers.includes(peer))) peers = peers.filter((peer) => readers.includes(peer))
  }
  if (primaries.length === 1) return [self]
  return peers[0] === undefined ? null : [self, peers[0]]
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
