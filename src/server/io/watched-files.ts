// Keeps a value that is read from files up to date. The files are polled and compared by content: change notifications
// miss a swapped symbolic link, as in Kubernetes volumes, and do not work on network file systems.
//
// A read during a rewrite can return a part that is valid by itself, such as a certificate without its issuer. So
// contents count only once two reads in a row agree.
// Invariant: files that cannot be read or parsed never replace the last good value.

import { constants } from 'node:fs'
import { setTimeout as delay } from 'node:timers/promises'
import { messageOf, QuorateError } from '../../errors.ts'
import { open } from './open-file.ts'
import { reasonOf } from './system-error.ts'

/** The limit for the auth file, the certificate and its key. A node reads them twice a second, each as a whole. */
export const WATCHED_FILE_BYTES_MAX: number = 4 * 2 ** 20
/** The time between polls. A change takes two polls, and so applies within a second. */
const POLL_MS = 500
/** A node's start waits for the first reads, so they are closer together. */
const FIRST_READS = { pauseMs: 20, attempts: 250 }
/** How often a problem that persists is reported again. */
const REMINDER_MS = 60_000

export interface WatchedFilesOptions<T> {
  readonly paths: readonly string[]
  /**
   * Parses the files' contents, which come in the order of `paths`. `current` is the value in use, and is absent in the
   * first call. Throws an error whose message says what is wrong with them; they are then parsed again at each poll.
   */
  readonly parse: (contents: readonly Buffer[], current?: T) => T
  readonly pollMs?: number | undefined
}

export interface FileListener<T> {
  /** Also called when the files are good again after a problem. */
  readonly onChange: (value: T) => void
  readonly onProblem: (problem: string) => void
}

export class WatchedFiles<T> {
  readonly #options: WatchedFilesOptions<T>
  /** What `#value` was parsed from. Null while the files have a problem. */
  #contents: readonly Buffer[] | null
  /** What the last poll has read. Null if it could not read the files. */
  #lastRead: readonly Buffer[] | null
  #value: T
  #reported = { problem: '', atMs: 0 }
  #timer: NodeJS.Timeout | null = null

  /** Rejects with `config` if the files cannot be read or parsed. */
  static async open<T>(options: WatchedFilesOptions<T>): Promise<WatchedFiles<T>> {
    try {
      const contents = await readUntilSame(options.paths)
      return new WatchedFiles(options, contents, options.parse(contents))
    } catch (error) {
      throw new QuorateError('config', messageOf(error), { cause: error })
    }
  }

  private constructor(options: WatchedFilesOptions<T>, contents: readonly Buffer[], value: T) {
    this.#options = options
    this.#contents = contents
    this.#lastRead = contents
    this.#value = value
  }

  get value(): T {
    return this.#value
  }

  /** Whether the files have a problem, so that `value` comes from their earlier contents. */
  get isStale(): boolean {
    return this.#contents === null
  }

  /** Polls until `stop`. It does not keep the process alive. */
  watch(listener: FileListener<T>): void {
    const poll = async (): Promise<void> => {
      await this.#poll(listener)
      this.#timer?.refresh()
    }
    this.#timer = setTimeout(() => void poll(), this.#options.pollMs ?? POLL_MS).unref()
  }

  stop(): void {
    if (this.#timer !== null) clearTimeout(this.#timer)
    this.#timer = null
  }

  async #poll({ onChange, onProblem }: FileListener<T>): Promise<void> {
    const before = this.#lastRead
    this.#lastRead = null
    try {
      const contents = await Promise.all(this.#options.paths.map(readSmallFile))
      this.#lastRead = contents
      if (!areSame(contents, before) || areSame(contents, this.#contents)) return
      this.#value = this.#options.parse(contents, this.#value)
      this.#contents = contents
      this.#reported.problem = ''
      onChange(this.#value)
    } catch (error) {
      this.#contents = null
      const now = { problem: messageOf(error), atMs: performance.now() }
      if (now.problem === this.#reported.problem && now.atMs - this.#reported.atMs < REMINDER_MS) return
      this.#reported = now
      onProblem(now.problem)
    }
  }
}

async function readUntilSame(paths: readonly string[]): Promise<readonly Buffer[]> {
  let before: readonly Buffer[] | null = null
  for (let attempt = 0; attempt < FIRST_READS.attempts; attempt++) {
    const contents = await Promise.all(paths.map(readSmallFile))
    if (areSame(contents, before)) return contents
    before = contents
    await delay(FIRST_READS.pauseMs)
  }
  throw new Error(`${paths.join(' or ')} keeps changing; start again once it is written`)
}

function areSame(contents: readonly Buffer[], others: readonly Buffer[] | null): boolean {
  return contents.every((content, index) => others?.[index]?.equals(content))
}

/** Throws an error that names the path and the cause, and has the system's error as its `cause`. */
export async function readSmallFile(path: string): Promise<Buffer> {
  try {
    // Without O_NONBLOCK, opening a named pipe would wait for a writer.
    await using file = await open(path, constants.O_RDONLY | constants.O_NONBLOCK)
    const stats = await file.stat()
    if (!stats.isFile()) throw new Error('it is not a regular file')
    if (stats.size > WATCHED_FILE_BYTES_MAX) throw new Error(`it is larger than ${WATCHED_FILE_BYTES_MAX} bytes`)
    return await file.readFile()
  } catch (error) {
    throw new Error(`${path} cannot be read: ${reasonOf(error)}`, { cause: error })
  }
}
