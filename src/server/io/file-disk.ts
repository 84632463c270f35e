// The Disk port on one directory of a real file system. It never retries a failed write, but it does wait for a free
// file descriptor, because nothing has been attempted at that point.
// Invariants: a rejected append either leaves the file unchanged or makes every later append fail; a sync covers every
// append that was called before it; the watchdog times every system call; nothing is written while the guard finds the
// directory or a file replaced, or the lock held by another process.

import { constants, type Dirent, read, write, writev } from 'node:fs'
import { type FileHandle, readdir, rename, rm, statfs } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import type { Disk, DiskFile, FileWatch, OpenMode, Space } from '../../support/ports/disk.ts'
import { directoryFailure, type PermissionReport, PRIVATE_FILE_MODE, restrictPermissions } from './data-directory.ts'
import { DirectoryGuard } from './directory-guard.ts'
import { type DirectoryLock, lockDirectory } from './directory-lock.ts'
import { spaceOf } from './disk-space.ts'
import { DiskWatchdog, TICK_MS } from './disk-watchdog.ts'
import { replaceNewestSegment } from './segment-copy.ts'
import { open } from './open-file.ts'
import type { OwnFile } from './own-file.ts'
import { inReadSlot } from './read-slots.ts'
import { syncFolder } from './sync-folder.ts'
import { nameError, systemCode } from './system-error.ts'

/** Up to this size, copying the chunks into one buffer is cheaper than a vectored write. */
const GATHER_BYTES_MAX = 64 * 1024
const VECTOR_MAX = 512

/**
 * On Linux, O_DSYNC writes and syncs in one call: "as though each write(2) was followed by a call to fdatasync(2)"
 * (open(2)). That saves a second trip through the thread pool. On other systems it may guarantee less than fdatasync
 * (macOS does not flush the drive's cache), so they use two calls.
 */
const SYNCED_WRITES = process.platform === 'linux' ? constants.O_DSYNC : 0
/**
 * Zeros that are preallocated after the end of a WAL segment. An append that neither grows the file nor allocates
 * blocks has no metadata to sync, which halves its CPU time and its latency.
 */
const SPACE_AHEAD = Buffer.alloc(256 << 10)
/** A larger append preallocates nothing, because the next one of its size would not fit into the zeros. */
const PREALLOCATING_BYTES_MAX = SPACE_AHEAD.length

const FLAGS: Readonly<Record<OpenMode, number>> = {
  existing: constants.O_RDWR,
  create: constants.O_RDWR | constants.O_CREAT | constants.O_EXCL,
  'create-log': constants.O_RDWR | constants.O_CREAT | constants.O_EXCL | SYNCED_WRITES,
}

/**
 * A disk without appends is synced at this interval, so that a hang shows before a client writes. The lock's stamp
 * gives the sync something to write.
 */
const PROBE_MS = 10_000

export class FileDisk implements Disk {
  /** What `FileDisk.open` did to the modes of existing data. */
  readonly permissions: PermissionReport
  readonly #path: string
  readonly #directory: FileHandle
  readonly #watchdog: DiskWatchdog
  readonly #guard: DirectoryGuard
  #timer: NodeJS.Timeout | undefined
  #checking: Promise<void> | null = null
  #idleMs = 0

  private constructor(
    path: string,
    directory: FileHandle,
    lock: DirectoryLock,
    watchdog: DiskWatchdog,
    permissions: PermissionReport,
  ) {
    this.permissions = permissions
    this.#path = path
    this.#directory = directory
    this.#watchdog = watchdog
    this.#guard = new DirectoryGuard(path, directory, lock, watchdog)
  }

  /** Resolves if another process takes over the directory. This disk then never writes again. */
  get takenOver(): Promise<void> {
    return this.#guard.takenOver
  }

  get fileWatch(): FileWatch {
    return this.#guard
  }

  /**
   * Creates the directory if it is missing, locks it and makes it private. Rejects with `config` if it is locked or
   * cannot be used. `onWait` is called before a wait for another kernel's lock, and `onCopyFailure` if the WAL then
   * stays open to that holder's late writes.
   */
  static async open(
    path: string,
    onWait: () => void = () => {},
    onCopyFailure: (reason: string) => void = () => {},
  ): Promise<FileDisk> {
    const watchdog = new DiskWatchdog()
    const lock = await lockDirectory(path, { watchdog, onWait })
    try {
      const permissions = await restrictPermissions(path)
      const copyFailure = lock.isFromOtherKernel ? await replaceNewestSegment(path) : null
      if (copyFailure !== null) onCopyFailure(copyFailure)
      return new FileDisk(path, await open(path, 'r'), lock, watchdog, permissions)
    } catch (error) {
      await lock.release()
      throw await directoryFailure(path, error)
    }
  }

  /** Watches the disk and the directory until `close`. It does not keep the process alive. */
  watch(onHungChange: (isHung: boolean) => void): void {
    this.#timer = setInterval(() => {
      const wasHung = this.isHung
      this.#watchdog.tick()
      if (wasHung !== this.isHung) onHungChange(this.isHung)
      this.#idleMs += TICK_MS
      this.#checking ??= this.#check().finally(() => (this.#checking = null))
    }, TICK_MS).unref()
  }

  async #check(): Promise<void> {
    await this.#guard.check()
    // Any answer to the probe will do. The storage deals with errors when it meets them.
    if (this.#idleMs >= PROBE_MS) await this.#probe().catch(() => {})
  }

  async #probe(): Promise<void> {
    this.#idleMs = 0
    if (this.#guard.obstacle !== null) return
    // A failed sync is reported once to each descriptor, so the probe must not share the descriptor of `syncDirectory`.
    await this.#watchdog.timed(syncFolder(this.#path))
  }

  get isHung(): boolean {
    return this.#watchdog.isHung
  }

  /**
   * Whether a call from before the watchdog's last tick is still in progress. That is true within a second of a hang's
   * beginning, and for moments on any busy disk.
   */
  get isLate(): boolean {
    return this.#watchdog.isLate
  }

  /** Lists regular files only, since the root of a volume may have a `lost+found` directory. */
  async list(): Promise<readonly string[]> {
    const attempt = (): Promise<Dirent[]> => this.#watchdog.timed(readdir(this.#path, { withFileTypes: true }))
    const entries = await this.#guard.change([], () => withDescriptor(attempt))
    return entries.flatMap((entry) => (entry.isFile() && !entry.name.startsWith('.') ? [entry.name] : [])).sort()
  }

  async open(name: string, mode: OpenMode): Promise<DiskFile> {
    const isNew = mode !== 'existing'
    const path = this.#file(name)
    const handle = await (isNew ? this.#guard.change([], () => this.#open(path, mode)) : this.#openExisting(name))
    const size = isNew ? 0 : (await this.#watchdog.timed(handle.stat())).size
    const isLog = mode === 'create-log'
    const own = this.#guard.expect(name, isNew, isLog ? handle : null)
    const onAppend = (): void => void (this.#idleMs = 0)
    return new RealFile(handle, size, isLog, { watchdog: this.#watchdog, guard: this.#guard, own, onAppend })
  }

  async #open(path: string, mode: OpenMode): Promise<FileHandle> {
    const attempt = (): Promise<FileHandle> => this.#watchdog.timed(open(path, FLAGS[mode], PRIVATE_FILE_MODE))
    try {
      // Opening an existing file may have to read its inode from the disk.
      return await withDescriptor(mode === 'existing' ? () => inReadSlot(attempt) : attempt)
    } catch (error) {
      throw asNoSpace(error)
    }
  }

  async #openExisting(name: string): Promise<FileHandle> {
    try {
      if (this.#guard.isInPlace) return await this.#open(this.#file(name), 'existing')
    } catch (error) {
      await this.#guard.confirm([])
      if (this.#guard.isInPlace) throw error
    }
    // On Linux this path follows a directory that was moved or mounted over, so a backup still gets the values on disk.
    return await this.#open(`/proc/self/fd/${this.#directory.fd}/${name}`, 'existing')
  }

  rename(from: string, to: string): Promise<void> {
    return this.#guard.move(from, to, () => this.#watchdog.timed(rename(this.#file(from), this.#file(to))))
  }

  remove(name: string): Promise<void> {
    return this.#guard.move(name, null, () => this.#watchdog.timed(rm(this.#file(name))))
  }

  async rewrite(name: string, position: number, bytes: Uint8Array): Promise<void> {
    await using handle = await this.#guard.change([name], () => this.#open(this.#file(name), 'existing'))
    for (let at = 0; at < bytes.length;)
      at += await this.#watchdog.timed(writeChunks(handle.fd, [bytes.subarray(at)], position + at))
    await this.#watchdog.timed(handle.datasync())
  }

  async syncDirectory(): Promise<void> {
    await this.#watchdog.timed(this.#directory.sync()).catch(this.#guard.onWriteError)
  }

  async space(): Promise<Space> {
    return spaceOf(await this.#watchdog.timed(statfs(this.#path)))
  }

  /** Releases the directory lock. Open files stay usable until they are closed. */
  async close(): Promise<void> {
    clearInterval(this.#timer)
    await this.#checking
    await this.#guard.close()
    await this.#directory.close()
  }

  #file(name: string): string {
    if (name === '' || name.startsWith('.') || name.includes('/')) throw new RangeError(`not a file name: ${name}`)
    return join(this.#path, name)
  }
}

const LIMIT_CODES: readonly unknown[] = ['EDQUOT', 'EFBIG']

/**
 * Turns an exhausted quota or file size limit into ENOSPC. To the caller both are like a full disk: nothing is broken,
 * and the write may succeed later.
 */
function asNoSpace(error: unknown): unknown {
  if (!(error instanceof Error && LIMIT_CODES.includes(systemCode(error)))) return error
  const message = `the disk quota or the file size limit is reached (${nameError(error).message})`
  return Object.assign(new Error(message, { cause: error }), { code: 'ENOSPC', syscall: 'write' })
}

const DESCRIPTOR_RETRY_MS = 50

/**
 * Waits until a descriptor is free. The descriptor budget makes that rare, but the whole system can run out too
 * (ENFILE).
 */
async function withDescriptor<T>(work: () => Promise<T>): Promise<T> {
  for (;;) {
    try {
      return await work()
    } catch (error) {
      const code = systemCode(error)
      if (code !== 'EMFILE' && code !== 'ENFILE') throw error
      await delay(DESCRIPTOR_RETRY_MS)
    }
  }
}

interface FileDeps {
  readonly watchdog: DiskWatchdog
  readonly guard: DirectoryGuard
  readonly own: OwnFile
  readonly onAppend: () => void
}

class RealFile implements DiskFile {
  readonly #deps: FileDeps
  readonly #handle: FileHandle
  readonly #isLog: boolean
  #preallocates: boolean
  #size: number
  /** The size without the appends that have not finished. */
  #writtenBytes: number
  /** The physical end of the file, including preallocated space. */
  #end: number
  /** Serializes appends and truncations. */
  #tail: Promise<void> = Promise.resolve()
  // Counts failed appends. Appends that were queued after a failed one must fail too, because their offsets are now
  // wrong.
  #failures = 0
  #broken: Error | null = null

  constructor(handle: FileHandle, size: number, isLog: boolean, deps: FileDeps) {
    this.#deps = deps
    this.#handle = handle
    this.#size = size
    this.#writtenBytes = size
    this.#end = size
    this.#isLog = isLog
    this.#preallocates = isLog
  }

  get size(): number {
    return this.#size
  }

  append(chunks: readonly Uint8Array[]): Promise<void> {
    this.#deps.onAppend()
    const position = this.#size
    let length = 0
    for (const chunk of chunks) length += chunk.length
    this.#size += length
    const failures = this.#failures
    return this.#next(async () => {
      if (failures !== this.#failures) throw new Error('an append before this one failed')
      try {
        const gathered = gather(chunks, length)
        // Do not preallocate on the first append: recovery treats a segment longer than its header as in use.
        const mayPreallocate = this.#preallocates && position > 0 && length <= PREALLOCATING_BYTES_MAX
        if (mayPreallocate && position + length > this.#end) await this.#writeWithSpace(gathered, position)
        else await this.#writeAll(gathered, position)
        if (this.#isLog && SYNCED_WRITES === 0) await this.#deps.watchdog.timed(this.#handle.datasync())
        this.#writtenBytes = position + length
        if (position === 0 && gathered[0]) this.#deps.own.noteStart(gathered[0])
      } catch (error) {
        this.#failures++
        this.#size = position
        await this.#undo(position)
        await this.#deps.guard.onWriteError(error)
      }
      // A write that outlasts the lock's check may arrive after a new holder has read the log, so it must not count.
      const writable = this.#isLog ? this.#deps.guard.untilWritable() : null
      if (writable !== null) await writable
    })
  }

  async #undo(size: number): Promise<void> {
    try {
      await this.#cutBack(size)
    } catch (error) {
      // The new error has no `code`, so that a caller cannot mistake it for a retryable ENOSPC.
      this.#broken = new Error('a failed append could not be undone', { cause: error })
    }
  }

  /** Removes what a failed write has left. */
  async #cutBack(size: number): Promise<void> {
    if (await this.#deps.guard.hasRival()) throw new Error('another process has locked the data directory')
    await this.#deps.watchdog.timed(this.#handle.truncate(size))
    this.#end = size
  }

  async read(position: number, length: number): Promise<Uint8Array> {
    // The guard may hold an append back for good, and a backup must still get the values before it.
    if (position + length > this.#writtenBytes) await this.#tail
    const buffer = Buffer.allocUnsafeSlow(Math.max(0, Math.min(length, this.#size - position)))
    let filled = 0
    while (filled < buffer.length) {
      const bytesRead = await inReadSlot(() =>
        this.#deps.watchdog.timed(readInto(this.#handle.fd, buffer, filled, position + filled)),
      )
      if (bytesRead === 0) break
      filled += bytesRead
    }
    const bytes = buffer.subarray(0, filled)
    if (position === 0) this.#deps.own.noteStart(bytes)
    return bytes
  }

  sync(): Promise<void> {
    return this.#tail.then(() => {
      if (this.#broken !== null) throw this.#broken
      return this.#deps.watchdog.timed(this.#handle.datasync()).catch(this.#deps.guard.onWriteError)
    })
  }

  truncate(size: number): Promise<void> {
    this.#size = Math.min(this.#size, size)
    this.#writtenBytes = 0
    return this.#next(async () => {
      await this.#deps.watchdog.timed(this.#handle.truncate(size))
      this.#end = size
    })
  }

  async close(): Promise<void> {
    await this.#tail
    try {
      const hasSpaceAhead = this.#end > this.#size && this.#broken === null && this.#deps.own.state === 'present'
      if (hasSpaceAhead && !(await this.#deps.guard.hasRival())) {
        await this.#deps.watchdog.timed(this.#handle.truncate(this.#size))
        this.#end = this.#size
        await this.#deps.watchdog.timed(this.#handle.datasync())
      }
    } catch (error) {
      await this.#deps.guard.onWriteError(error)
    } finally {
      this.#deps.own.noteSize(this.#end)
      await this.#deps.watchdog.timed(this.#handle.close())
    }
  }

  #next(operation: () => Promise<void>): Promise<void> {
    const run = this.#tail.then(() => {
      if (this.#broken !== null) throw this.#broken
      this.#deps.own.noteSize(null)
      return this.#deps.guard.untilWritable()?.then(operation) ?? operation()
    })
    this.#tail = run.catch(() => {})
    return run
  }

  async #writeAll(chunks: readonly Uint8Array[], position: number): Promise<void> {
    let at = position
    let rest = chunks
    while (rest.length > 0) {
      const bytesWritten = await this.#deps.watchdog.timed(writeChunks(this.#handle.fd, rest, at))
      at += bytesWritten
      rest = dropBytes(rest, bytesWritten)
    }
    if (at > this.#end) this.#end = at
  }

  async #writeWithSpace(chunks: readonly Uint8Array[], position: number): Promise<void> {
    try {
      await this.#writeAll([...chunks, SPACE_AHEAD], position)
    } catch (error) {
      if (systemCode(error) !== 'ENOSPC') throw error
      // The zeros that did fit hold the disk's last blocks, which a checkpoint needs in order to free more.
      this.#preallocates = false
      await this.#cutBack(position)
      // Rewrite everything without the preallocation, so that nothing depends on what the first attempt left.
      await this.#writeAll(chunks, position)
    }
  }
}

/** Uses the callback API: `FileHandle` promises cost several times as much, and this runs for every WAL batch. */
function writeChunks(fd: number, chunks: readonly Uint8Array[], position: number): Promise<number> {
  return new Promise((resolve, reject) => {
    const done = (error: Error | null, bytes: number): void => (error ? reject(asNoSpace(error)) : resolve(bytes))
    const first = chunks[0]
    if (chunks.length === 1 && first) write(fd, first, 0, first.length, position, done)
    else writev(fd, chunks, position, done)
  })
}

function readInto(fd: number, buffer: Buffer, from: number, position: number): Promise<number> {
  return new Promise((resolve, reject) => {
    read(fd, buffer, from, buffer.length - from, position, (error, bytes) => (error ? reject(error) : resolve(bytes)))
  })
}

function gather(chunks: readonly Uint8Array[], length: number): readonly Uint8Array[] {
  if (chunks.length === 1 && length > 0) return chunks
  const filled = chunks.filter((chunk) => chunk.length > 0)
  return filled.length > 1 && (length <= GATHER_BYTES_MAX || filled.length > VECTOR_MAX)
    ? [Buffer.concat(filled)]
    : filled
}

function dropBytes(chunks: readonly Uint8Array[], bytes: number): readonly Uint8Array[] {
  let left = bytes
  let index = 0
  for (; index < chunks.length; index++) {
    const chunk = chunks[index] as Uint8Array
    if (left < chunk.length) return [chunk.subarray(left), ...chunks.slice(index + 1)]
    left -= chunk.length
  }
  return []
}
