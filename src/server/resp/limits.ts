// The limits of the Redis-protocol front end. Those that apply to every protocol are in service/limits.ts.

import { TRANSACTION_KEYS_MAX } from '../service/limits.ts'

const KIB = 1024
const MIB = 1024 * KIB

/** An inline command, or a line that announces a length. */
export const LINE_BYTES_MAX: number = 64 * KIB
/** A greater announced length is a protocol error. It is Redis's own limit. */
export const BULK_BYTES_MAX: number = 512 * MIB
/** The words of one command, its name included. */
export const ARGUMENTS_MAX: number = 128 * KIB
/** One command, and all commands of a transaction. Each word counts `ARGUMENT_OVERHEAD_BYTES` more than its length. */
export const COMMAND_BYTES_MAX: number = 32 * MIB
export const ARGUMENT_OVERHEAD_BYTES = 100
/** The heap that a word takes together with the plan of its command. Its bytes are outside the heap. */
export const WORD_HEAP_BYTES = 256
/** Until a client has authenticated, it can send only as much as `HELLO` needs. */
export const UNAUTHENTICATED_ARGUMENTS_MAX = 10
export const UNAUTHENTICATED_BULK_BYTES_MAX: number = 16 * KIB

export const TRANSACTION_COMMANDS_MAX = 10_000
/** The most times that a transaction runs its scripts to find their keys. Each run finds at least one key. */
export const TRANSACTION_RUNS_MAX: number = TRANSACTION_KEYS_MAX + 50
/**
 * MGET, MSET, DEL and the like are a transaction up to this many keys. They promise nothing beyond it, where a
 * transaction would take twice the work, and would lock all keys of a read that meets a write.
 */
export const SEPARABLE_KEYS_MAX = 256
/** A run that starts just before the time is up gets this long to commit, so that its outcome is known. */
export const COMMIT_MS = 1000
/**
 * Limits on a group of transactions that commit as one (`commit-group.ts`): the number of transactions, their keys
 * together, and the commands of each.
 */
export const COMMIT_GROUP_MEMBERS_MAX = 64
export const COMMIT_GROUP_KEYS_MAX = 32
export const COMMIT_GROUP_COMMANDS_MAX = 64
/**
 * A transaction waits for at most `ahead` ms for the commit ahead of it, and `linger` ms for that commit's clients. It
 * joins a group only if it has `left` ms to go. All programs of a group together may take `runs` ms.
 */
export const COMMIT_GROUP_MS = { ahead: 1000, linger: 50, left: 3000, runs: 250 } as const
export const PATTERN_BYTES_MAX: number = 4 * KIB
/**
 * The comparisons that a pattern may need for one collection or one page of keys: `base`, and `perByte` more for each
 * byte of the members or keys.
 */
export const PATTERN_STEPS_MAX = { base: 32_000_000, perByte: 8 } as const
/**
 * In a transaction, a command on several keys fails instead of reading another collection once the collections that it
 * has read have this many members.
 */
export const READ_MEMBERS_MAX = 300_000
/** The values or keys in one reply. */
export const REPLY_BYTES_MAX: number = 64 * MIB
/** The large replies that the transactions and KEYS commands of all connections have begun and not finished. */
export const UNFINISHED_BYTES_MAX: number = 128 * MIB
/** The values that have been read for all connections, and wait for a time slice. */
export const WAITING_BYTES_MAX: number = 512 * MIB
/** The new values that a transaction holds between its commands. What it commits has a lower limit. */
export const DRAFT_BYTES_MAX: number = 32 * MIB
/** The reply to SRANDMEMBER or HRANDFIELD with a negative count. */
export const SAMPLE_MEMBERS_MAX = 100_000
export const SAMPLE_BYTES_MAX: number = 16 * MIB

/**
 * A connection's *window* limits its work in progress. This is the limit on key operations that have started and whose
 * replies are not written yet.
 */
export const WINDOW_OPERATIONS = 256
/**
 * A connection starts no command while its running commands and unsent replies take this much. A running read counts as
 * the largest value on this node. The limit is high because some clients write a whole pipeline before they read.
 */
export const WINDOW_BYTES: number = 32 * MIB
/** The input that a connection of a token with a rate may read while a scan, or another exclusive command, runs. */
export const READ_AHEAD_BYTES: number = 128 * KIB
/** While this many commands of all connections are running, each connection runs only one at a time. */
export const RUNNING_COMMANDS_MAX: number = 32 * KIB
/** The keys that the pages of all listings in progress may have together. Further listings wait. */
export const LISTED_KEYS_MAX = 4000
/** The keys of the commands that a pipeline runs as one transaction. Their locks delay other clients. */
export const PIPELINE_GROUP_KEYS_MAX = 256
/** After a command has waited this long, its group may lock keys that other connections keep writing. */
export const PIPELINE_BEHIND_MS = 500
/** The keys of one command that are in progress together. */
export const GROUP_KEYS_MAX = 32

/**
 * A `SET NX` that repeats one refused less than `apart` ms ago is retried every `poll` ms for up to `each` ms. The
 * waiting stops once the whole series has waited `total` ms (`lock-waits.ts`).
 */
export const LOCK_WAIT_MS = { apart: 50, poll: 1, each: 100, total: 1000 } as const

/** Costly work starts only for this long in each iteration of the event loop (`time-slices.ts`). */
export const SLICE_MS = 10
/**
 * After a slice of at least `LONG_SLICE_MS`, the next slice waits for `REST_SHARE` of that slice's length. One free
 * event loop iteration would not be enough, because a request needs several iterations.
 */
export const LONG_SLICE_MS = 100
export const REST_SHARE: number = 1 / 8
/**
 * A reply is *costly*, and is built in a time slice, if it comes from a collection or a program's result of at least
 * `COSTLY_BYTES_MIN`. So is the reply to a read of a collection with more than `COSTLY_ELEMENTS_MIN` words, to a
 * negative count that asks for more members than that, and to a transaction with more commands than that.
 */
export const COSTLY_BYTES_MIN: number = 2 * KIB
export const COSTLY_ELEMENTS_MIN = 64
/** Commands that change a value of this size have a queue of their own, because it may take long to decode. */
export const LARGE_VALUE_BYTES_MIN: number = 32 * KIB
/**
 * A read may run as a program (`joined-steps.ts`) if its words have at most `SHORT_READ_BYTES_MAX` and its reply has at
 * most `SHORT_REPLY_ELEMENTS_MAX` elements. The replies to these reads take at most `SHORT_REPLIES_BYTES_MAX` in one
 * command, which leaves its other programs at least half of the limit on all replies.
 */
export const SHORT_READ_BYTES_MAX = 512
export const SHORT_REPLY_ELEMENTS_MAX = 128
export const SHORT_REPLIES_BYTES_MAX: number = 4 * MIB
/**
 * The size of the commands that a connection may start in one iteration of the event loop without a time slice. It is
 * measured as for `COMMAND_BYTES_MAX`.
 */
export const ITERATION_BYTES_MAX: number = 32 * KIB

/** The time limit for one run of a script. A script blocks the node, so this is well below the heartbeat interval. */
export const SCRIPT_MS_MAX = 250
/** A tenant's script may run for this long without an overrun. It is about the p99 of a request at rest. */
export const SCRIPT_RUN_MS = 4
/** The share of a node's time that the overruns of all tenants' scripts may take in the long run (`script-overruns.ts`). */
export const OVERRUN_TIME_SHARE: number = 1 / 200
/** The overruns beyond which a tenant's slow scripts are refused, and those beyond which all its scripts are. */
export const OVERRUN_MS_MAX = { slow: 100, all: 750 } as const
/** What every script costs its token's rate beside its run, even if it is refused: its queueing and its watchdog. */
export const SCRIPT_OVERHEAD_MS = 0.1
/** What a script counts for in addition if the interpreter must be replaced after it. */
export const LUA_RELOAD_MS = 50
/** The memory of the Lua interpreter, with its garbage and the compiled scripts. */
export const LUA_BYTES_MAX: number = 64 * MIB
/** Limits a value that a script returns, encodes or passes to a command. Each element counts 16 extra bytes. */
export const LUA_VALUE_BYTES_MAX: number = 16 * MIB
/** The reply of a script that writes in a transaction. A primary replica has the same limit. */
export const SCRIPT_REPLY_BYTES_MAX: number = 8 * MIB
/** The text that `cjson.encode` returns. */
export const LUA_JSON_BYTES_MAX: number = 32 * MIB
/** A script's error or status is cut to this length. */
export const LUA_MESSAGE_BYTES_MAX: number = MIB
export const LUA_DEPTH_MAX = 1000
/** The array elements and object members that `cjson.decode` takes. The time limit cannot interrupt its parser. */
export const LUA_JSON_ITEMS_MAX = 250_000
/** The cache of scripts drops the least recently used ones beyond these. */
export const SCRIPTS_MAX = 10_000
export const SCRIPTS_BYTES_MAX: number = 32 * MIB
/** A tenant that has used no script for this long loses its cached ones if another needs the room. */
export const TENANT_SCRIPTS_IDLE_MS: number = 24 * 60 * 60 * 1000

/** On the Sentinel port: one connection's subscriptions, the name of each, and what all connections together buffer. */
export const SUBSCRIPTIONS_MAX = 64
export const CHANNEL_BYTES_MAX = 64
export const SENTINEL_BUFFERED_BYTES_MAX: number = 16 * MIB
/** The master names that the Sentinel port, and each of its connections, remembers for `+switch-master`. */
export const MASTER_NAMES_MAX = 8
export const MASTER_NAME_BYTES_MAX = 256
/** The messages that one connection gets about one switch, for all its names and subscriptions together. */
export const SWITCH_MESSAGES_MAX = 16

export interface RespLimits {
  readonly valueBytesMax: number
  readonly connectionsMax: number
  /** What all connections together hold in commands and replies. Beyond it, the one that holds the most is closed. */
  readonly bufferedBytesMax: number
  /**
   * What the words of all connections' commands may take in the heap. Beyond it, the connection that holds the most is
   * closed.
   */
  readonly heapBytesMax: number
  /** How long a connection may make no progress while it has unsent replies, half a command, or no valid token. */
  readonly stalledMs: number
}

export const RESP_LIMITS: Omit<RespLimits, 'valueBytesMax'> = {
  connectionsMax: 10_000,
  bufferedBytesMax: 256 * MIB,
  heapBytesMax: Infinity,
  stalledMs: 90_000,
}
