// The closed list of error codes for operational failures that cross module boundaries. Expected outcomes are returned
// as unions instead. `http` maps each code to a status in one place.
//
// Any other exception is a bug. A node must outlive failed peers and disks, so it catches errors in many places, and
// each of them could hide a bug. Bugs therefore go to the listeners of `onBug`, whoever catches them afterwards. A
// server logs them and exits on a broken invariant, and the simulator fails the run on any of them. A process without
// listeners, such as an application that uses the client, only sees the exception.

export type ErrorCode =
  | 'closed' // the node, link or WAL is shutting down
  | 'unreachable' // no usable link to the peer
  | 'timeout' // the deadline passed; the peer may or may not have acted
  | 'refused' // the peer refused explicitly
  | 'overloaded' // a bounded queue is full
  | 'protocol' // the peer sent something that this version does not understand or allow
  | 'storage-failed' // an I/O error: the node must stop serving
  | 'storage-damaged' // bytes on disk fail their checksum
  | 'storage-full' // no space, or the configured budget is used up
  | 'config' // settings that cannot be used
  | 'left' // this node has handed off its data and left the cluster
  | 'cluster' // this node may not be (or is not yet) part of the cluster

export class QuorateError extends Error {
  readonly code: ErrorCode
  constructor(code: ErrorCode, message: string, options?: ErrorOptions) {
    super(message, options)
    this.name = 'QuorateError'
    this.code = code
  }
}

/** The reasons of a peer's goodbye that can make a node stop. */
export type FinalRefusal = 'replaced' | 'name-taken' | 'unknown-member' | 'wrong-cluster'
/** An `outdated` node runs on an old copy of its disk. An `undone` one has completed a change that the others undid. */
export type Exclusion = FinalRefusal | 'left' | 'outdated' | 'undone'

/** The node stops, because the cluster does not accept its name or its data directory. */
export class ExcludedError extends QuorateError {
  readonly exclusion: Exclusion
  constructor(exclusion: Exclusion, message: string) {
    super('cluster', message)
    this.exclusion = exclusion
  }
}

/** The node stops, because it has no data, has found no cluster, and was not told to form one. */
export class NoClusterError extends QuorateError {
  constructor(message: string) {
    super('config', message)
  }
}

export class InvariantError extends Error {}

const bugListeners = new Set<(bug: unknown) => void>()

/** Calls `listener` synchronously for every bug in this process, until the result is disposed. */
export function onBug(listener: (bug: unknown) => void): Disposable {
  bugListeners.add(listener)
  return { [Symbol.dispose]: () => void bugListeners.delete(listener) }
}

/**
 * For a `catch` that drops or wraps its error. Reports anything but a `QuorateError` or an error of the operating
 * system, such as ENOSPC.
 */
export function reportIfBug(error: unknown): void {
  if (error instanceof QuorateError || /^E(?!RR_)[A-Z_]+$/.test(codeOf(error))) return
  for (const listener of bugListeners) listener(error)
}

/** `Promise.race`, which also reports a bug in a promise that has lost. */
export function race<T extends readonly unknown[] | []>(promises: T): Promise<Awaited<T[number]>> {
  for (const promise of promises) Promise.resolve(promise).catch(reportIfBug)
  return Promise.race(promises)
}

/**
 * Stops the node if an invariant is broken. Use it to catch bugs, never to validate what a client, a peer or a file
 * supplies. The bug is reported before it is thrown, so no `catch` can hide it.
 */
export function invariant(condition: boolean, message: string): asserts condition {
  if (!condition) brokenInvariant(message)
}

/** `invariant`, for a branch that must not be reached or a message that is costly to build. */
export function brokenInvariant(message: string): never {
  const error = new InvariantError(`invariant broken: ${message}`)
  reportIfBug(error)
  throw error
}

export function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error)
}

/** The `code` of an error from Node or a library, or an empty string. */
export function codeOf(error: unknown): string {
  return error instanceof Error && 'code' in error && typeof error.code === 'string' ? error.code : ''
}
