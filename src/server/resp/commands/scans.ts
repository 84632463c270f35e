// The commands that list a whole database. A SCAN cursor is an offset in hash space, so it holds no state and works
// through any node. It is below 2^53, because some clients keep it in a floating-point number.
//
// Binary keys are stored under other names (`binary-keys.ts`), so a pattern that starts with text needs a second
// listing for them. The cursors of the second listing start at `LIST_OFFSETS`.
//
// For a token with a rate, each page is a short call of its own, which waits for that rate before it takes anything.

import { setTimeout as delay } from 'node:timers/promises'
import { COLLECTION_TYPES } from '../../../extensions/key-commands/model/collections.ts'
import type { Pass } from '../../service/allowance.ts'
import { checkPrefix } from '../../service/checks.ts'
import { FIRST_PAGE, nextPage, type PagePosition } from '../../service/key-pages.ts'
import { LIST_LIMIT_MAX, LIST_OFFSETS } from '../../service/limits.ts'
import type { ListRequest, PageResult } from '../../service/requests.ts'
import { RATED_SLICE_KEYS, RATED_SLICE_PAUSE_MS, type TokenRate } from '../../service/token-rate.ts'
import { keyOfName, prefixesOfNames } from '../../../support/binary-keys.ts'
import { holdsOtherKeys } from '../databases.ts'
import { runOperations } from '../execution.ts'
import { errorOf, REPLY_TOO_LARGE, tryAgain } from '../failures.ts'
import { binaryOf, Glob } from '../glob.ts'
import { DONE, withPass } from '../key-operation.ts'
import { ARGUMENT_OVERHEAD_BYTES, LISTED_KEYS_MAX } from '../limits.ts'
import { Semaphore } from '../../../support/semaphore.ts'
import type { Words } from '../parser.ts'
import { PartialReply } from '../partial-reply.ts'
import { encodedArrayOf, encodeElements, type Reply, ReplyError } from '../reply.ts'
import { slices } from '../time-slices.ts'
import { cursorOf, integerOf, SYNTAX, wordOf } from './arguments.ts'
import type { JobEnv, ScanCommand } from './command.ts'
import { typeOf } from './keys.ts'
import { STRLEN } from './plans.ts'

export const EVERY_KEY = new Glob(Buffer.from('*'))
/** Redis's default is 10, but here each page is a quorum round, which costs as much as listing hundreds of keys. */
const COUNT_DEFAULT = 500
/**
 * Limits the pages of keys that the listings of all connections hold at once. Admission control counts a page as one
 * operation, but it can take megabytes of the heap.
 */
const pagePool = new Semaphore(LISTED_KEYS_MAX)

const CLOSING = tryAgain("the connection began to close while the scan waited for its token's rate")

function rateOf({ shared, target }: JobEnv): TokenRate | undefined {
  return shared.service.access.rateOf(target.principal)
}

/** The most keys that a page should have. */
function pageKeysOf(env: JobEnv): number {
  return rateOf(env) ? RATED_SLICE_KEYS : LIST_LIMIT_MAX
}

/**
 * Runs the work on one page, once the token's rate allows it and `pagePool` has room. Whatever `work` does with the
 * environment that it gets is charged as part of the page.
 */
async function withPage<Outcome>(env: JobEnv, keys: number, work: (env: JobEnv) => Promise<Outcome>): Promise<Outcome> {
  const rate = rateOf(env)
  const pass = rate && (await passForPage(rate, keys, env))
  try {
    using _room = await pagePool.reserve(keys)
    return await work(pass ? { ...env, target: withPass(env.target, pass) } : env)
  } finally {
    pass?.end()
  }
}

/** A client that has closed its socket looks like one that only sends no more, so neither is waited for. */
async function passForPage(rate: TokenRate, keys: number, { target: { caller }, note }: JobEnv): Promise<Pass> {
  const call = { kind: 'page', keys } as const
  const from = performance.now()
  await delay(RATED_SLICE_PAUSE_MS)
  const atOnce = rate.tryEnter(call)
  const pass = atOnce ?? (await rate.waitToEnter(call, () => !caller.isEnding))
  note.rateWaitMs += performance.now() - from
  if (atOnce !== null || !caller.isEnding) return pass
  pass.end()
  throw CLOSING
}

function prefixesOf({ prefix }: Glob): readonly string[] {
  return prefixesOfNames(checkPrefix(prefix) === null ? prefix : '')
}

async function pageOf(
  { shared, target }: JobEnv,
  at: Pick<ListRequest, 'prefix' | 'cursor' | 'fromOffset' | 'limit' | 'mayCount' | 'salvage'>,
): Promise<PageResult> {
  const { databases, service } = shared
  const { bucket, principal, caller } = target
  if (caller.presence === 'gone') throw new ReplyError('ERR the connection is closed')
  await databases.open(bucket, principal, 'read')
  const page = await service.call('list', { ...target, ...at })
  if (page.type !== 'page') throw errorOf(page)
  if (page.partial) throw tryAgain('no quorum: no replica of some keys answered')
  if (sizeOf(page) > 0 && databases.modeOf(bucket) === 'absent') throw holdsOtherKeys(bucket)
  return page
}

function sizeOf({ keys, counted = 0 }: PageResult): number {
  return keys.length + counted
}

/**
 * The keys that match, found in a time slice. Unlike other costly work, this does not wait for the client to read
 * earlier replies, because the page takes room in `pagePool`, which all connections share.
 */
async function matching(names: readonly string[], glob: Glob): Promise<readonly string[]> {
  if (glob === EVERY_KEY || names.length === 0) return names
  const filter = (): string[] => glob.filter(names, (name) => binaryOf(keyOfName(name)))
  return new Promise((resolve) => slices.run(() => resolve(Promise.try(filter))))
}

/** `use` must make its calls with the environment that it gets. */
export async function forEachPage(
  env: JobEnv,
  glob: Glob,
  use: (names: readonly string[], env: JobEnv) => Promise<void> | void,
  options: Pick<ListRequest, 'salvage'> = {},
): Promise<void> {
  const prefixes = prefixesOf(glob)
  // A suspended async function keeps its variables alive. So each page is handled in a call of its own, which returns
  // only the next position.
  const usePage = ({ listing, cursor }: PagePosition): Promise<PagePosition | null> => {
    const limit = pageKeysOf(env)
    return withPage(env, limit, async (pageEnv) => {
      const page = await pageOf(pageEnv, { ...options, prefix: prefixes[listing], cursor, limit })
      await use(await matching(page.keys, glob), pageEnv)
      return nextPage({ listing, cursor }, page.cursor, prefixes.length)
    })
  }
  for (let at: PagePosition | null = FIRST_PAGE; at !== null;) at = await usePage(at)
}

export function scanOptionsOf(words: readonly Buffer[]): { glob: Glob; count: number; type: string | null } {
  const options = { count: COUNT_DEFAULT, type: null as string | null }
  // A command can repeat MATCH thousands of times, and only the last one counts.
  let pattern: Buffer | undefined
  for (let at = 0; at < words.length; at += 2) {
    const option = wordOf(words[at])
    const value = words[at + 1]
    if (value === undefined) throw SYNTAX
    if (option === 'match') pattern = value
    else if (option === 'type') options.type = wordOf(value)
    else if (option === 'count' && integerOf(value) > 0n) options.count = Number(integerOf(value))
    else throw SYNTAX
  }
  return { ...options, glob: pattern ? new Glob(pattern) : EVERY_KEY }
}

async function scan(words: Words, env: JobEnv): Promise<Reply> {
  const cursor = cursorOf(words[1])
  const options = scanOptionsOf(words.slice(2))
  const prefixes = prefixesOf(options.glob)
  const limit = Math.min(options.count + 1, pageKeysOf(env))
  const found: string[] = []
  const from = Math.min(cursor, prefixes.length * LIST_OFFSETS - 1)
  for (const [index, prefix] of prefixes.entries()) {
    const start = index * LIST_OFFSETS
    if (from >= start + LIST_OFFSETS) continue
    const [nextOffset, names] = await withPage(env, limit, (pageEnv) =>
      scanPage(pageEnv, { prefix, fromOffset: Math.max(0, from - start), limit }, options),
    )
    found.push(...names)
    if (nextOffset > 0) return [String(start + nextOffset), found.map(keyOfName)]
  }
  return ['0', found.map(keyOfName)]
}

/** The next offset is 0 after the last page. */
async function scanPage(
  env: JobEnv,
  { prefix, fromOffset, limit: firstLimit }: { prefix: string; fromOffset: number; limit: number },
  { glob, type }: ReturnType<typeof scanOptionsOf>,
): Promise<[nextOffset: number, names: string[]]> {
  // A page ends before its last key, which gives the next cursor. If all its keys share one offset, a larger page
  // follows.
  for (const limit of [firstLimit, LIST_LIMIT_MAX]) {
    const { keys, next } = await pageOf(env, { prefix, fromOffset, limit })
    if (type !== null && type !== 'string' && !COLLECTION_TYPES.some(({ name }) => name === type)) return [0, []]
    if (next !== undefined && next.offset <= fromOffset) continue
    const found = await matching(keys.slice(0, next?.keysBefore), glob)
    const reads = type === null ? [] : found.map((key) => ({ key, steps: [STRLEN] }))
    // A lost value counts as a string, because the databases that have collections keep no values on disk.
    const types = (await runOperations(reads, env, [DONE])).map(typeOf)
    return [next?.offset ?? 0, found.filter((_, at) => type === null || types[at] === type)]
  }
  throw new ReplyError(`ERR SCAN cannot pass ${LIST_LIMIT_MAX} keys with the same hash; use KEYS`)
}

async function keys(words: Words, env: JobEnv): Promise<Reply> {
  using partial = new PartialReply(env, true)
  const pages: Buffer[] = []
  let count = 0
  let bytes = 0
  await forEachPage(env, new Glob(words[1] as Buffer), (page) => {
    for (const key of page) if (!env.hold(Buffer.byteLength(key) + ARGUMENT_OVERHEAD_BYTES)) throw REPLY_TOO_LARGE
    if (partial.refusal) throw partial.refusal
    const encoded = encodeElements(page.map(keyOfName), env.protocol)
    pages.push(encoded)
    count += page.length
    partial.holdOther((bytes += encoded.length))
  })
  return encodedArrayOf(count, pages)
}

async function dbsize(_words: Words, env: JobEnv): Promise<Reply> {
  let count = 0
  // The keys on which the replicas disagree are still listed, so a page needs room as in `forEachPage`.
  const countPage = (cursor: string): Promise<string | null> => {
    const limit = pageKeysOf(env)
    return withPage(env, limit, async (pageEnv) => {
      // No limit applies to the keys that are only counted, so a token with a rate has them listed.
      const page = await pageOf(pageEnv, { cursor, limit, mayCount: rateOf(env) === undefined })
      count += sizeOf(page)
      return page.cursor
    })
  }
  for (let cursor: string | null = ''; cursor !== null;) cursor = await countPage(cursor)
  return count
}

export const SCAN_COMMANDS: Readonly<Record<string, ScanCommand>> = {
  scan: { kind: 'scan', access: 'readonly', arity: -2, run: scan },
  keys: { kind: 'scan', access: 'readonly', arity: 2, run: keys },
  dbsize: { kind: 'scan', access: 'readonly', arity: 1, run: dbsize },
}
