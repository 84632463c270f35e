// Lets other commands ask the running `archive` for a point. They may run in another container, and share only the
// directory, so a request is a file there. The archive writes an answer beside it, and then removes the request.

import { randomUUID } from 'node:crypto'
import { mkdir, readdir, readFile, rename, rm, stat, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { asOwnerOf } from '../../../server/io/effective-user.ts'
import { CommandError, EXIT } from '../../command/exit-status.ts'
import { unwritableFile } from '../../command/file-errors.ts'
import { jsonObject, numberAt, parseJson, textAt } from '../../command/json-object.ts'
import { quote } from '../../command/text.ts'
import type { Environment } from '../environment.ts'
import { lockArchive, retryLock } from './archive-lock.ts'

type Notes = Pick<Environment, 'note'>

/** The name of the new point's file, or why there is none. */
export type PointAnswer = { readonly point: string } | Pick<CommandError, 'message' | 'status'>

/** How often each side looks for the other's file. */
export const POLL_MS: number = 200
const FOLDER = '.requests'
const REQUEST = '.request'
const ANSWER = '.answer'
/** An answer of this age has nobody waiting for it. */
const ANSWER_AGE_MS_MAX = 3_600_000
/** While no point is in progress, a waiting command gives advice after the first time, and ends after the second. */
const ADVICE_AFTER_MS = 15_000
const SILENT_MS_MAX = 600_000
const PARTIAL_POINT = /^\d.*\.partial$/

/**
 * Returns the name of a point that the running archive has begun after this call, and for which it has tried to read the
 * buckets that `afresh` matches. If none is running, or it stops meanwhile, the result is the archive's lock instead.
 */
export async function pointOrLock(
  path: string,
  afresh: readonly string[],
  env: Notes,
  signal?: AbortSignal,
): Promise<string | AsyncDisposable> {
  const note = `waiting for a point from the "quorate archive" that is running in ${quote(path)}`
  const result = await answerOrLock(path, afresh, note, env, signal)
  if (typeof result !== 'string') return result
  const answer = jsonObject(parseJson(result))
  const point = textAt(answer, 'point')
  if (point !== null) return point
  const message = textAt(answer, 'message') ?? 'it could not write its answer; its log says whether it added a point'
  throw new CommandError(`the running archive has failed: ${message}`, numberAt(answer, 'status') ?? EXIT.failed)
}

/** Waits for a command that holds the lock for a single point. A running archive differs from that by answering. */
export async function lockUnlessRunning(path: string, env: Notes, signal?: AbortSignal): Promise<AsyncDisposable> {
  const result = await answerOrLock(path, [], `waiting for the command that has locked ${quote(path)}`, env, signal)
  if (typeof result !== 'string') return result
  throw new CommandError(`another "quorate archive" is adding points to ${quote(path)}`)
}

/** The text of the answer is empty if the archive could not write it. */
async function answerOrLock(
  path: string,
  afresh: readonly string[],
  note: string,
  env: Notes,
  signal: AbortSignal | undefined,
): Promise<string | AsyncDisposable> {
  const free = await lockArchive(path)
  if (free !== null) return free
  const id = randomUUID()
  const file = join(path, FOLDER, id)
  await using cleanUp = new AsyncDisposableStack()
  for (const suffix of [REQUEST, ANSWER]) cleanUp.defer(() => remove(path, id + suffix).catch(() => {}))
  await writeRequest(path, id, afresh).catch((error: unknown) =>
    Promise.reject(unwritableFile(file, error, EXIT.failed)),
  )
  env.note(note)
  let workingAt = performance.now()
  let hasAdvised = false
  while ((await stat(file + REQUEST).catch(() => null)) !== null) {
    const lock = await retryLock(path)
    if (lock !== null) return lock
    if (signal?.aborted) throw new CommandError('no point was added: the command was stopped')
    if (await hasPointInProgress(path)) workingAt = performance.now()
    const silentMs = performance.now() - workingAt
    if (silentMs > ADVICE_AFTER_MS && !hasAdvised) {
      env.note(`still waiting: ${silence(path, `${ADVICE_AFTER_MS / 1000} seconds`)}`)
      hasAdvised = true
    }
    if (silentMs > SILENT_MS_MAX) throw new CommandError(silence(path, `${SILENT_MS_MAX / 60_000} minutes`))
    await delay(POLL_MS)
  }
  return await readFile(file + ANSWER, 'utf8').catch(() => '')
}

async function hasPointInProgress(path: string): Promise<boolean> {
  return (await readdir(path).catch(() => [])).some((name) => PARTIAL_POINT.test(name))
}

function silence(path: string, duration: string): string {
  return `another "quorate archive" has locked ${quote(path)}, but has begun no point for ${duration}; if it is frozen or older than 0.13.0, restart it with this version, and otherwise see its log`
}

function writeRequest(path: string, id: string, buckets: readonly string[]): Promise<void> {
  return asOwnerOf(path, async (base) => {
    const file = join(base, FOLDER, id)
    await mkdir(join(base, FOLDER), { recursive: true })
    await writeFile(file, JSON.stringify({ buckets }))
    await rename(file, file + REQUEST)
  })
}

function remove(path: string, name: string): Promise<void> {
  return asOwnerOf(path, (base) => rm(join(base, FOLDER, name), { force: true }))
}

/** The requests in one archive, as the command that holds its lock sees them. */
export class PointRequests {
  readonly #path: string
  readonly #folder: string
  /** Those that could not be removed, and must not cause one point after another. */
  readonly #stuck = new Set<string>()

  constructor(path: string) {
    this.#path = path
    this.#folder = join(path, FOLDER)
  }

  /** The ids of the requests that wait. */
  async waiting(): Promise<string[]> {
    const ids = (await this.#list(REQUEST)).map((name) => name.slice(0, -REQUEST.length))
    return ids.filter((id) => !this.#stuck.has(id))
  }

  /** The names and patterns of the buckets that these requests need. One that cannot be read needs all. */
  async bucketsOf(ids: readonly string[]): Promise<string[]> {
    const all: string[] = []
    for (const id of ids) {
      const text = await readFile(join(this.#folder, id + REQUEST), 'utf8').catch(() => '')
      const buckets = jsonObject(parseJson(text)).get('buckets')
      all.push(...(Array.isArray(buckets) ? buckets.map(String) : ['*']))
    }
    return all
  }

  /** The point must have begun after `waiting` returned the ids. */
  async answer(ids: readonly string[], answer: PointAnswer): Promise<void> {
    if (ids.length === 0) return
    await this.#removeOldAnswers()
    for (const id of ids) {
      // On a full disk there is no answer, which the other command reports.
      await asOwnerOf(this.#path, (base) => writeFile(join(base, FOLDER, id + ANSWER), JSON.stringify(answer))).catch(
        () => {},
      )
      await remove(this.#path, id + REQUEST).catch(() => this.#stuck.add(id))
    }
  }

  async #removeOldAnswers(): Promise<void> {
    for (const name of await this.#list(ANSWER)) {
      const file = join(this.#folder, name)
      const writtenMs = (await stat(file).catch(() => null))?.mtimeMs ?? Infinity
      if (Date.now() - writtenMs > ANSWER_AGE_MS_MAX) await remove(this.#path, name).catch(() => {})
    }
  }

  /** The folder exists only after the first request. */
  async #list(suffix: string): Promise<string[]> {
    return (await readdir(this.#folder).catch(() => [])).filter((name) => name.endsWith(suffix))
  }
}
