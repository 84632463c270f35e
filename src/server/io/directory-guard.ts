// Notices that the data directory's path no longer leads to this node's files, because they were deleted, moved, replaced
// or mounted over. Writes to open files still succeed then, but the next start would not find them, and a change by name
// would hit files that are not this node's.
//
// The directory and the active WAL segment are compared by inode. The other files that recovery needs are looked for by
// name, because some file systems keep an inode's number only while it is open.
// Invariant: a check that fails for another cause, such as EIO or EMFILE, proves nothing.

import type { BigIntStats } from 'node:fs'
import { type FileHandle, readdir, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { QuorateError } from '../../errors.ts'
import type { DiskWatchdog } from './disk-watchdog.ts'
import { systemCode } from './system-error.ts'

/** The storage repairs a lost value file while it runs, and the operator may delete the remaining kinds. */
const NEEDED_FILE = /^(?:manifest|(?:log|checkpoint)-\d+)$/
const GONE_CODES: readonly unknown[] = ['ENOENT', 'ENOTDIR', 'ESTALE']

export class DisplacedError extends QuorateError {
  constructor(directory: string, finding: string) {
    const advice = 'Put them back, or point --data at them, before the next start'
    super('storage-failed', `this node stops, because its files are no longer in ${directory}: ${finding}. ${advice}`)
  }
}

interface Expected {
  readonly path: string
  /** Null unless the inode is compared. */
  handle: FileHandle | null
  /** What `handle` has reported last. */
  stats?: BigIntStats
}

export class DirectoryGuard {
  /** Called once, before any operation fails with the error. */
  onDisplaced: (error: DisplacedError) => void = () => {}
  readonly #directory: Expected
  readonly #watchdog: DiskWatchdog
  /** By name. */
  readonly #files = new Map<string, Expected>()
  #error: DisplacedError | null = null

  constructor(path: string, handle: FileHandle, watchdog: DiskWatchdog) {
    this.#directory = { path, handle }
    this.#watchdog = watchdog
  }

  /** Call it once the file is known to exist. `handle` is given for a new WAL segment. */
  expect(name: string, handle: FileHandle | null = null): void {
    if (NEEDED_FILE.test(name) && !this.#files.has(name))
      this.#files.set(name, { path: join(this.#directory.path, name), handle })
  }

  /** Call it before the file is removed, renamed or replaced. */
  forget(name: string): void {
    this.#files.delete(name)
  }

  /** Call it before the handle is closed. */
  release(handle: FileHandle): void {
    for (const file of this.#files.values()) if (file.handle === handle) file.handle = null
  }

  throwIfDisplaced(): void {
    if (this.#error !== null) throw this.#error
  }

  /** Rejects unless the directory is still this node's. It checks one file, since the WAL may be waiting. */
  async confirm(): Promise<void> {
    const segment = this.#files.entries().find(([, { handle }]) => handle !== null)
    if (segment) await this.#checkFile(...segment)
    else await this.#checkDirectory()
    this.throwIfDisplaced()
  }

  /** Never rejects. It makes one call at a time, so that it holds only one thread of a hung disk. */
  async checkAll(): Promise<void> {
    await this.#checkDirectory()
    const listed = new Set(await this.#watchdog.timed(readdir(this.#directory.path)).catch(() => []))
    for (const [name, file] of [...this.#files])
      if (file.handle !== null || !listed.has(name)) await this.#checkFile(name, file)
  }

  async #checkDirectory(): Promise<void> {
    const change = await this.#changeOf(this.#directory)
    if (change !== null) this.#report(`the directory ${change}`)
  }

  async #checkFile(name: string, file: Expected): Promise<void> {
    const change = await this.#changeOf(file)
    // This node may have removed the file meanwhile.
    if (change !== null && this.#files.get(name) === file) this.#report(`${name} ${change}`)
  }

  async #changeOf(expected: Expected): Promise<string | null> {
    try {
      const found = await this.#watchdog.timed(stat(expected.path, { bigint: true }))
      if (expected.handle === null || isSameFile(found, expected.stats)) return null
      // FAT and some network file systems renumber even an open file.
      expected.stats = await this.#watchdog.timed(expected.handle.stat({ bigint: true }))
      return isSameFile(found, expected.stats) ? null : 'was replaced or mounted over'
    } catch (error) {
      return GONE_CODES.includes(systemCode(error)) ? 'is gone' : null
    }
  }

  #report(finding: string): void {
    if (this.#error !== null) return
    this.#error = new DisplacedError(this.#directory.path, finding)
    this.onDisplaced(this.#error)
  }
}

function isSameFile(found: BigIntStats, own: BigIntStats | undefined): boolean {
  return found.dev === own?.dev && found.ino === own.ino
}
