// Sends a write whose timestamp is in the future to one replica. The replica refuses such a timestamp unless it stores
// the state that the write directly follows (`timestamps.ts`). In that case it is sent this predecessor, and is then
// asked again.

import type { KeyState } from '../../../core/causality/key-state.ts'
import { isAccepted, type OutgoingWrite, type WriteAnswer } from '../replicas/replica-answers.ts'
import type { PendingWrite, Replicas } from '../replicas/replicas.ts'

export function writeWithPredecessor(
  replicas: Replicas,
  member: string,
  hintFor: string | null,
  request: PendingWrite,
  predecessor: KeyState,
): void {
  const { payload: write, deadlineAt } = request
  const done = (answer: WriteAnswer): void => request.done(answer, member)
  const send = (payload: OutgoingWrite, onAnswer: (answer: WriteAnswer) => void): void =>
    replicas.write(member, hintFor, { payload, deadlineAt, done: onAnswer })
  send(write, (first) => {
    if (!isClockAhead(first)) return done(first)
    // Both are sent at once, because a fallback could otherwise deliver and drop the first hint between them.
    const copy = Promise.withResolvers<WriteAnswer>()
    send({ ...write, keyState: predecessor, intent: 'repair', turn: undefined }, copy.resolve)
    send(write, (second) => {
      if (!isClockAhead(second)) return done(second)
      void copy.promise.then((copied) => {
        // The write may have overtaken its predecessor.
        if (isAccepted(copied)) send(write, done)
        else done(copied.type === 'refused' ? copied : second)
      })
    })
  })
}

function isClockAhead(answer: WriteAnswer): boolean {
  return answer.type === 'refused' && answer.reason === 'clock-ahead'
}
