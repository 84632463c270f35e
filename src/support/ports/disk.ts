// The Disk port: one directory of flat files. Every durability step is explicit: written bytes survive a crash only
// after `sync`, and a create, rename or remove only after `syncDirectory`.
// A failed operation rejects with an Error whose `code` is the system's (ENOENT, ENOSPC, EIO, …).

export interface DiskFile {
  /** Size in bytes as this process sees it. */
  readonly size: number
  /** Appends all of `chunks` in order, as one operation. Not durable before `sync`, except in `create-log` mode. */
  append(chunks: readonly Uint8Array[]): Promise<void>
  /** Reads up to `length` bytes from `position`; shorter only at the end of the file. */
  read(position: number, length: number): Promise<Uint8Array>
  /**
   * Makes everything appended before this call durable (fdatasync). After a rejection the file's state is unknown:
   * never retry.
   */
  sync(): Promise<void>
  /** Truncates the file to `size` bytes. Durable after `sync`. */
  truncate(size: number): Promise<void>
  close(): Promise<void>
}

/**
 * - `existing`: opens a file for reading and appending.
 * - `create`: creates an empty file, which must not exist yet.
 * - `create-log`: like `create`, but every append is durable when it resolves.
 *
 * In `create-log` mode a rejected append leaves the file in an unknown state, like a rejected `sync`. ENOSPC is the
 * exception: either the file is unchanged and the append may be retried, or every later append is rejected with a
 * different error. The implementation may preallocate space, so a file that was not closed may end in zeros. It does
 * not preallocate before the second append.
 */
export type OpenMode = 'existing' | 'create' | 'create-log'

/** The capacity, in bytes, of the file system that holds the directory. Both are infinite if it has no size. */
export interface Space {
  /** Bytes available to this process. */
  readonly free: number
  readonly total: number
}

/** Far longer than one operation takes on a disk that is only slow. */
export const HUNG_AFTER_MS = 20_000

/** Why a node cannot keep its data in its directory. */
export interface WriteObstacle {
  readonly cause: string
  /** What the operator can do so that the node continues; null if nothing helps. */
  readonly remedy: string | null
}

/** Reports what other programs do to the directory. */
export interface FileWatch {
  /** While this is set, changes may wait between `start` and `stop`, and fail at other times. */
  readonly obstacle: WriteObstacle | null
  /** `onMissing` is told once about each data file that is deleted or emptied. */
  start(onMissing: (names: readonly string[]) => void): void
  /** Looks at the directory now, and never rejects. */
  check(): Promise<void>
  /** Call it once none of the reported files is needed any more. */
  noteRewritten(): void
  stop(): void
}

export interface Disk {
  /** A disk that no other program can change may leave it out. */
  readonly fileWatch?: FileWatch
  /** Whether an operation has been in progress for `HUNG_AFTER_MS`. A disk that always answers may leave it out. */
  readonly isHung?: boolean
  /** File names, sorted. */
  list(): Promise<readonly string[]>
  open(name: string, mode: OpenMode): Promise<DiskFile>
  /** Atomically replaces `to` with `from`. */
  rename(from: string, to: string): Promise<void>
  remove(name: string): Promise<void>
  /**
   * Durably writes bytes that a file already holds to the same position again. That needs no free space, except on a
   * copy-on-write file system. A disk need not support it.
   */
  rewrite?(name: string, position: number, bytes: Uint8Array): Promise<void>
  /** Makes creations, renames and removals before this call durable. */
  syncDirectory(): Promise<void>
  /** Read-only, so it works on a full disk. Other writers can make the result stale at any time. */
  space(): Promise<Space>
}

/** What it takes to read a directory. */
export interface ReadableDisk extends Pick<Disk, 'list'> {
  open(name: string, mode: 'existing'): Promise<DiskFile>
}
