// `quorate delete --prefix`: asks for confirmation, and runs the client's `deletePrefix` with a display of its progress.

import { convertProcessSignalToExitCode } from 'node:util'
import {
  type Bucket,
  type Client,
  InvalidRequestError,
  type Level,
  QuorateError,
} from '../../../clients/client/index.ts'
import { CommandError, EXIT } from '../../command/exit-status.ts'
import { hintsWarning } from '../../command/hints-warning.ts'
import { BODY } from '../../command/bodies.ts'
import { parseJson } from '../../command/json-object.ts'
import { meantName } from '../../../support/spelling/match.ts'
import { counted, quote } from '../../command/text.ts'
import { type CommandIo, print, printJson, printStatus, warn } from '../terminal/command-io.ts'
import { askerOf } from '../terminal/confirm.ts'
import { onSignals } from '../processes/guarded-command.ts'
import type { KeyFlags } from './key-command.ts'
import { LOOKUP_TIMEOUT_MS } from '../connection/node-client.ts'
import { clientFor } from '../connection/node-command.ts'
import { startProgress } from '../terminal/progress.ts'

export interface PrefixFlags extends KeyFlags {
  readonly r?: Level
  readonly w?: Level
  readonly prefix?: string
  readonly dryRun?: boolean
  readonly yes?: boolean
}

export async function deletePrefix(name: string, prefix: string, flags: PrefixFlags, io: CommandIo): Promise<void> {
  const { dryRun = false, yes, json, quiet } = flags
  const agrees = dryRun ? null : askerOf(io, yes)
  await using cluster = await clientFor(name, flags, io)
  const bucket = cluster.client.bucket(name)
  const keys = (count: number): string =>
    `${counted(count, 'key')} with the prefix ${quote(prefix)} in the bucket ${quote(name)}`
  let expected: number | null = null
  if (agrees) {
    expected = await runPages(bucket, prefix, { ...flags, dryRun: true }, io, null)
    if (expected > 0 && !(await agrees(`Delete ${keys(expected)}? This cannot be undone.`)))
      throw new CommandError('nothing was deleted')
  }
  // The count omits a cache's negative entries. So a cache's deletion runs even if the count is 0, without a question.
  const hasNothing = expected === 0 && !(await cluster.client.bucketSettings(name)).eviction
  const deleted = hasNothing ? 0 : await runPages(bucket, prefix, flags, io, expected || null)
  if (json) await printJson(io, { bucket: name, prefix, deleted, dryRun })
  else if (dryRun) await print(io, `would delete ${keys(deleted)}\n`)
  else if (!quiet) printStatus(io, `deleted ${keys(deleted)}`)
  if (deleted > 0) return
  if (prefix.endsWith('*')) warn(io, 'a prefix has no wildcards; leave out the *')
  await warnOfUnknownBucket(name, cluster.client, io)
}

/**
 * Warns if the bucket is unknown. A node treats any unknown name as an empty bucket, so only its listing reveals a
 * mistyped name.
 */
async function warnOfUnknownBucket(name: string, client: Client, io: CommandIo): Promise<void> {
  const response = await client.request('GET', '/v1/buckets?all=true', { timeout: LOOKUP_TIMEOUT_MS }).catch(() => null)
  if (response?.status !== 200) return
  const listing = parseJson(Buffer.from(response.body).toString())
  if (!BODY.buckets(listing)) return
  const names = listing.buckets.map((bucket) => bucket.name)
  if (names.includes(name) || listing.more) return
  const meant = meantName(name, names)
  const advice = meant === undefined ? '"quorate bucket --all" lists the buckets' : `did you mean ${quote(meant)}?`
  warn(io, `the bucket ${quote(name)} is unknown: it is not configured and holds no keys; ${advice}`)
}

/**
 * Deletes the keys, or only counts them with `dryRun`, and returns their number. `expected` is the result of an earlier
 * count, if there was one.
 */
async function runPages(
  bucket: Bucket<unknown>,
  prefix: string,
  { r, w, timeout, dryRun, json, quiet = false }: PrefixFlags,
  io: CommandIo,
  expected: number | null,
): Promise<number> {
  const progress = await startProgress(io, quiet, expected !== null)
  const onProgress = (count: number): void => {
    const fraction = expected === null ? null : Math.min(1, count / expected)
    progress.update(fraction, `${dryRun ? 'counted' : 'deleted'} ${counted(count, 'key')} so far`)
  }
  let hintsPending = false
  const onHintsPending = (): void => {
    hintsPending = true
  }
  const interrupted = new AbortController()
  const { signal } = interrupted
  const stopListening = onSignals(io, (name) => interrupted.abort(name))
  try {
    const deleted = await bucket.deletePrefix(prefix, { r, w, timeout, dryRun, signal, onProgress, onHintsPending })
    if (dryRun || !hintsPending) return deleted
    const detail = `deleted ${counted(deleted, 'key')}, but ${hintsWarning(bucket.name, 'keys with the prefix may come back')}`
    throw new CommandError(detail, EXIT.quorumNotMet, json ? { detail, deleted, hintsPending } : undefined)
  } catch (error) {
    if (!(error instanceof QuorateError)) throw error
    const { code, message, problem, outcome, deleted = 0 } = error
    const status = signal.aborted ? convertProcessSignalToExitCode(signal.reason as NodeJS.Signals) : statusOf(error)
    const facts = { code, detail: message, ...problem, outcome, deleted }
    throw new CommandError(`${code}: ${message}`, status, json ? facts : undefined)
  } finally {
    stopListening()
    progress.stop()
  }
}

function statusOf(error: QuorateError): number {
  if (error instanceof InvalidRequestError) return EXIT.usage
  return [error, ...error.attempts].some(({ code }) => code === 'quorum-not-met') ? EXIT.quorumNotMet : EXIT.failed
}
