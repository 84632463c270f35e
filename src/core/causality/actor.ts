// How lives are named: the era in which a life began, then chance. Lives of later eras come later in order, so that one word, "all up to
// here", names every life of all eras that are over. Knows nothing of how eras end (core/membership/actor-epochs.ts).
// Invariant: of two lives that ever began none has the name of another, whatever became of the disks; chance alone sees to it.

import { ACTOR_BYTES, type Actor } from './dot.ts'

/** A count, from 1 on. */
export type ActorEpoch = number

const ACTOR_DIGITS = 2 * ACTOR_BYTES
/** 20 bits: a million eras. */
const EPOCH_DIGITS = 5

/** There is none after it: from then on no life is closed any more. */
export const EPOCH_MAX: ActorEpoch = 16 ** EPOCH_DIGITS - 1

/** Before every life: the last closed one where none is. */
export const NONE_RETIRED: Actor = ''

/** `random`: `ACTOR_BYTES` of them, of which the first two and a half make way. */
export function actorOf(epoch: ActorEpoch, random: Uint8Array): Actor {
  return digitsOf(epoch) + Buffer.from(random).toString('hex').slice(EPOCH_DIGITS, ACTOR_DIGITS)
}

export function epochOf(actor: Actor): ActorEpoch {
  return Number.parseInt(actor.slice(0, EPOCH_DIGITS), 16)
}

/** No life of this era, or of one before, is later in order; `NONE_RETIRED` before the first era. */
export function lastActorOf(epoch: ActorEpoch): Actor {
  return epoch < 1 ? NONE_RETIRED : digitsOf(epoch).padEnd(ACTOR_DIGITS, 'f')
}

function digitsOf(epoch: ActorEpoch): string {
  return epoch.toString(16).padStart(EPOCH_DIGITS, '0')
}
