// The messages between the Redis front ends of the members.

import { BINARY, BOOLEAN, INTEGER, LABEL, type Message, nullable, oneOf, optional } from './layout.ts'

/**
 * Reads or changes the receiver's cache of Lua scripts. `bytes` is the source for `add`, and its SHA-1 for `find`. With
 * `tenant`, only the scripts of that token change.
 */
export const SCRIPT = {
  request: { action: oneOf(['add', 'find', 'flush']), bytes: BINARY, tenant: optional(LABEL) },
  reply: { source: nullable(BINARY) },
}
export type ScriptRequest = Message<'script', typeof SCRIPT.request>

/** Announces where the sender serves Redis clients. */
export const SENTINEL = {
  request: {
    host: LABEL,
    respPort: INTEGER,
    sentinelPort: INTEGER,
    /** Whether the sender is ready and has a quorum. */
    isMaster: BOOLEAN,
    /** Whether a client has asked the sender for the master. */
    wasAsked: BOOLEAN,
  },
  reply: {},
}
export type SentinelRequest = Message<'sentinel', typeof SENTINEL.request>
