// An actor's name is the epoch in which it was created, followed by random bits. Actors of later epochs sort later, so
// a single upper bound names every actor of all retired epochs. `core/membership/actor-epochs.ts` describes how epochs
// end.
//
// Actor names must never repeat. Uniqueness relies only on the random bits, so it survives lost or restored disks.

import { uniqueString } from '../hex.ts'
import { ACTOR_BYTES, type Actor } from './dot.ts'

/** Epochs are numbered from 1. */
export type ActorEpoch = number

const ACTOR_DIGITS = 2 * ACTOR_BYTES
/** Five hex digits (20 bits) allow about a million epochs. */
const EPOCH_DIGITS = 5

/** The last epoch. Once it is reached, no more actors are retired. */
export const EPOCH_MAX: ActorEpoch = 16 ** EPOCH_DIGITS - 1

/** Sorts before every actor; the retirement bound when no actor is retired. */
export const NONE_RETIRED: Actor = ''

/** `random` has `ACTOR_BYTES` bytes. The epoch replaces its first 20 bits. */
export function actorOf(epoch: ActorEpoch, random: Uint8Array): Actor {
  return uniqueString(digitsOf(epoch) + Buffer.from(random).toString('hex').slice(EPOCH_DIGITS, ACTOR_DIGITS))
}

export function epochOf(actor: Actor): ActorEpoch {
  return Number.parseInt(actor.slice(0, EPOCH_DIGITS), 16)
}

/** The greatest possible actor of `epoch`, or `NONE_RETIRED` for an epoch before the first. */
export function lastActorOf(epoch: ActorEpoch): Actor {
  return epoch < 1 ? NONE_RETIRED : digitsOf(epoch).padEnd(ACTOR_DIGITS, 'f')
}

function digitsOf(epoch: ActorEpoch): string {
  return epoch.toString(16).padStart(EPOCH_DIGITS, '0')
}
