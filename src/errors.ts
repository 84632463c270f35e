// The closed list of error codes for operational failures that cross module boundaries. Expected outcomes are returned
// as unions instead, and broken invariants are assertions. `http` maps each code to a status in one place.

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

/** Throws if an invariant is broken, which stops the process. Use it to catch bugs, never to validate input. */
export function invariant(condition: boolean, message: string): asserts condition {
  if (!condition) throw new Error(`invariant broken: ${message}`)
}

export function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error)
}

/** The `code` of an error from Node or a library, or an empty string. */
export function codeOf(error: unknown): string {
  return error instanceof Error && 'code' in error && typeof error.code === 'string' ? error.code : ''
}
