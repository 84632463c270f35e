// Ends the process of a node that has stopped. A hung operation, such as a write to an unresponsive disk, would
// otherwise keep it alive.

import { exitAtOnce } from './signals.ts'

/** The time in which the process may end by itself. */
const GRACE_MS = 125

let isDiskHung: (() => boolean) | null = null

/** Asks `finishProcess` to force the exit. It cannot happen earlier, because the exit status is not yet known. */
export function requestForcedExit(isWaitingForDisk: () => boolean): void {
  isDiskHung = isWaitingForDisk
}

export function finishProcess(status: number): void {
  process.exitCode = status
  if (isDiskHung === null) return
  setTimeout(() => (isDiskHung?.() ? exitAtOnce(status) : process.exit(status)), GRACE_MS).unref()
}
