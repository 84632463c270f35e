// What a proposer concludes from an acceptor's answer in one phase of a round.

import type { RequestFailure } from '../../dynamo/coordinator/replicas/replica-answers.ts'
import type { Held } from './model/paxos.ts'
import type { AcceptReply, PrepareReply } from './model/messages.ts'

export type Answer = PrepareReply | AcceptReply | RequestFailure

/** Stands for the answer of an acceptor that was not asked, because none of the full acceptors voted. */
export const NOT_ASKED: RequestFailure = { type: 'unreachable' }

/** Whether the acceptor has promised or voted. */
export function isGranted(answer: Answer | undefined): boolean {
  return (answer?.type === 'accept' || answer?.type === 'prepare') && answer.isGranted
}

/** Whether the acceptor has a higher ballot or a newer proposal. */
export function isOutvoted(answer: Answer | undefined): boolean {
  return answer !== undefined && 'isGranted' in answer && !answer.isGranted
}

/**
 * Whether the acceptor was unreachable or starting. It is worth asking again, because it may be back before a silent
 * acceptor answers.
 */
export function isUnavailable(answer: Answer): boolean {
  return answer.type === 'refused' ? answer.reason === 'not-serving' : !('isGranted' in answer)
}

/** Whether the acceptor may have stored the proposal that it was sent. */
export function mayHold(answer: Answer | undefined): boolean {
  return answer === undefined || answer.type === 'failed' || isGranted(answer)
}

/**
 * Evaluates a phase that has no quorum yet. It is doubtful once an answer shows a competitor or a membership change.
 */
export function doubtOf(answers: ReadonlyMap<string, Answer>): 'doubtful' | 'open' {
  for (const answer of answers.values()) {
    if (isOutvoted(answer) || (answer.type === 'refused' && answer.reason === 'stale-members')) return 'doubtful'
  }
  return 'open'
}

/**
 * What the acceptors that granted a prepare hold. An acceptor that holds this node's `own` proposal omits the register,
 * so it is filled in here.
 */
export function reportsIn(answers: ReadonlyMap<string, Answer>, own: Held): ReadonlyMap<string, Held> {
  const reports = new Map<string, Held>()
  for (const [member, answer] of answers) {
    if (answer.type !== 'prepare' || !answer.isGranted) continue
    const { ballot, isVote, register } = answer
    reports.set(member, { ballot, isVote, register: ballot === own.ballot ? own.register : register })
  }
  return reports
}

/** The answer as receipts and errors name it. */
export function describe(answer: Answer): string {
  if (answer === NOT_ASKED) return 'answered'
  if (answer.type === 'refused') return `refused:${answer.reason}`
  if (!('isGranted' in answer)) return answer.type
  if (!answer.isGranted) return 'refused:higher-ballot'
  return answer.type === 'accept' ? 'stored' : 'answered'
}
