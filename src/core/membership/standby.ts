// A bucket is written by its clients or by a mirror, never by both. The setting `standby` says by which.
//
// The setting alone cannot tell a mirror that has been away whether clients wrote meanwhile, because it may have been
// turned off and on again. So a bucket has a *standby epoch*: a number that rises with every change of the setting, and
// with every new generation. A mirror stores the epoch with its position, and sends it with each write.
//
// Only the coordinator of a write checks it. Replicas, repair, hints and recorded expiries never do.

/** More than the changes that a bucket's settings can have (`REVISION_MAX`). */
const EPOCHS_PER_GENERATION = 2 ** 28

/** `changes` is the result of `standbyChangesOf`. */
export function standbyEpochOf(generation: number, changes: number): number {
  return generation * EPOCHS_PER_GENERATION + changes
}

export function generationOfEpoch(epoch: number): number {
  return Math.floor(epoch / EPOCHS_PER_GENERATION)
}
