// Lets other commands ask the running `archive` for a point. They may run in another container, and share only the
// directory, so a request is a file there. The archive writes an answer beside it, and then removes the request.

import { randomUUID } from 'node:crypto'
import { mkdir, readdir, readFile, rename, rm, stat, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { CommandError, EXIT } from '../../command/exit-status.ts'
import { unwritableFile } from '../../command/file-errors.ts'
import { jsonObject, numberAt, parseJson, textAt } from '../../command/json-object.ts'
import { quote } from '../../command/text.ts'
import type { Environment } from '../environment.ts'
import { lockArchive } from './archive-lock.ts'

/** The name of the new point's file, or why there is none. */
export type PointAnswer = { readonly point: string } | Pick<CommandError, 'message' | 'status'>

/** How often each side looks for the other's file. */
export const POLL_MS: number = 200
const FOLDER = '.requests'
const REQUEST = '.request'
const ANSWER = '.answer'
/** An answer of this age has nobody waiting for it. */
const ANSWER_AGE_MS_MAX = 3_600_000

/**
 * Returns the name of a point that the running archive has begun after this call. If none is running, or it stops
 * meanwhile, the result is the archive's lock instead.
 */
export async function pointOrLock(
  path: string,
  env: Pick<Environment, 'note'>,
  signal?: AbortSignal,
): Promise<string | AsyncDisposable> {
  const free = await lockArchive(path)
  if (free !== null) return free
  const file = join(path, FOLDER, randomUUID())
  await using cleanUp = new AsyncDisposableStack()
  for (const suffix of [REQUEST, ANSWER]) cleanUp.defer(() => rm(file + suffix, { force: true }).catch(() => {}))
  await writeRequest(path, file)
  env.note(`waiting for a point from the "quorate archive" that is running in ${quote(path)}`)
  while ((await stat(file + REQUEST).catch(() => null)) !== null) {
    const lock = await lockArchive(path)
    if (lock !== null) return lock
    if (signal?.aborted) throw new CommandError('no point was added: the command was stopped')
    await delay(POLL_MS)
  }
  const answer = jsonObject(parseJson(await readFile(file + ANSWER, 'utf8').catch(() => '')))
  const point = textAt(answer, 'point')
  if (point !== null) return point
  const message = textAt(answer, 'message') ?? 'it could not write its answer; its log says whether it added a point'
  throw new CommandError(`the running archive has failed: ${message}`, numberAt(answer, 'status') ?? EXIT.failed)
}

async function writeRequest(path: string, file: string): Promise<void> {
  try {
    await mkdir(join(path, FOLDER), { recursive: true })
    await writeFile(file, '{}')
    await rename(file, file + REQUEST)
  } catch (error) {
    throw unwritableFile(file, error, EXIT.failed)
  }
}

/** The requests in one archive, as the command that holds its lock sees them. */
export class PointRequests {
  readonly #folder: string
  /** Those that could not be removed, and must not cause one point after another. */
  readonly #stuck = new Set<string>()

  constructor(path: string) {
    this.#folder = join(path, FOLDER)
  }

  /** The ids of the requests that wait. */
  async waiting(): Promise<string[]> {
    const ids = (await this.#list(REQUEST)).map((name) => name.slice(0, -REQUEST.length))
    return ids.filter((id) => !this.#stuck.has(id))
  }

  /** The point must have begun after `waiting` returned the ids. */
  async answer(ids: readonly string[], answer: PointAnswer): Promise<void> {
    if (ids.length === 0) return
    await this.#removeOldAnswers()
    for (const id of ids) {
      const file = join(this.#folder, id)
      // On a full disk there is no answer, which the other command reports.
      await writeFile(file + ANSWER, JSON.stringify(answer)).catch(() => {})
      await rm(file + REQUEST, { force: true }).catch(() => this.#stuck.add(id))
    }
  }

  async #removeOldAnswers(): Promise<void> {
    for (const name of await this.#list(ANSWER)) {
      const file = join(this.#folder, name)
      const writtenMs = (await stat(file).catch(() => null))?.mtimeMs ?? Infinity
      if (Date.now() - writtenMs > ANSWER_AGE_MS_MAX) await rm(file, { force: true }).catch(() => {})
    }
  }

  /** The folder exists only after the first request. */
  async #list(suffix: string): Promise<string[]> {
    return (await readdir(this.#folder).catch(() => [])).filter((name) => name.endsWith(suffix))
  }
}
