// The entry point `quorate/client`.

export type { Bucket, Client, Lock, Transaction } from './api.ts'
export { connect, createClient } from './client.ts'
export {
  AbortError,
  type Attempt,
  AuthError,
  ClosedError,
  ConflictError,
  CursorExpiredError,
  DecodeError,
  InvalidRequestError,
  LockLostError,
  type Outcome,
  QuorateError,
  StorageFullError,
  TimeoutError,
  UnavailableError,
} from './errors.ts'
export type * from './types.ts'
