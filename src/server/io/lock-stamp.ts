// Shows other hosts that the holder of a directory's lock is running, because they cannot reach its socket. The holder
// updates the modification time of an empty file, the lock's *stamp*, every second. The file's name carries the lock's
// number and the holder's boot id, so neither the file nor an update needs a block of a full disk. Another host only
// looks for a change of that time, and never compares it with its own clock.

import { randomBytes } from 'node:crypto'
import { type FileHandle, readdir, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { bootId } from './boot-id.ts'
import { directoryFailure, PRIVATE_FILE_MODE } from './data-directory.ts'
import type { DiskWatchdog } from './disk-watchdog.ts'
import { open } from './open-file.ts'
import { systemCode } from './system-error.ts'

const UPDATE_MS = 1000
/** A stamp counts as stopped once it has not changed for this long. */
const SILENCE_MS = 8000
const LOOK_MS = 500
/** `.heartbeat.<lock number>.<boot id>.<random digits>` */
const STAMP_NAME = /^\.heartbeat\.(\d+)\.(\w+)\.\w+$/
const NO_BOOT_ID = 'unknown'

export class LockStamp {
  /** The name of its file, which no other stamp has. */
  readonly name: string
  readonly #directory: string
  /** Updates go through this handle, so that they continue while the directory is moved or mounted over. */
  readonly #handle: FileHandle
  readonly #watchdog: DiskWatchdog
  readonly #timer = setInterval(() => void this.#update(), UPDATE_MS).unref()
  #isUpdating = false

  private constructor(directory: string, name: string, handle: FileHandle, watchdog: DiskWatchdog) {
    this.name = name
    this.#directory = directory
    this.#handle = handle
    this.#watchdog = watchdog
  }

  static async start(directory: string, lockNumber: number, watchdog: DiskWatchdog): Promise<LockStamp> {
    const name = `.heartbeat.${lockNumber}.${(await bootId()) ?? NO_BOOT_ID}.${randomBytes(4).toString('hex')}`
    return new LockStamp(directory, name, await open(join(directory, name), 'wx', PRIVATE_FILE_MODE), watchdog)
  }

  /**
   * Makes one system call at a time, so that a hung disk blocks only one thread. The storage deals with the disk's
   * errors.
   */
  async #update(): Promise<void> {
    if (this.#isUpdating) return
    this.#isUpdating = true
    const now = new Date()
    await this.#watchdog.timed(this.#handle.utimes(now, now)).catch(() => {})
    this.#isUpdating = false
  }

  /** Removes the file, so that the next start need not watch it. It never rejects. */
  async stop(): Promise<void> {
    clearInterval(this.#timer)
    await this.#watchdog.timed(this.#handle.close()).catch(() => {})
    await this.#watchdog.timed(rm(join(this.#directory, this.name))).catch(() => {})
  }
}

export function isStamp(name: string): boolean {
  return STAMP_NAME.test(name)
}

/** The stamps that other kernels have for this lock. There are several only while processes contend for it. */
export async function foreignStamps(directory: string, lockNumber: number): Promise<string[]> {
  const ownBootId = await bootId()
  return (await readdir(directory)).filter((name) => {
    const [, number, holder] = STAMP_NAME.exec(name) ?? []
    return Number(number) === lockNumber && holder !== ownBootId && holder !== NO_BOOT_ID
  })
}

/** Resolves as soon as one of the stamps changes or is removed, and otherwise after `SILENCE_MS`. */
export async function watchStamps(
  directory: string,
  names: readonly string[],
): Promise<'changed' | 'removed' | 'silent'> {
  const look = (): Promise<(bigint | null)[]> => Promise.all(names.map((name) => modifiedAt(directory, name)))
  const first = await look()
  // Silence is measured in polls and not in time, so that an outage of the volume, which stops the holder too, does not
  // count.
  for (let looks = 0; looks < SILENCE_MS / LOOK_MS; looks++) {
    await delay(LOOK_MS)
    const times = await look()
    if (times.includes(null)) return 'removed'
    if (times.some((time, index) => time !== first[index])) return 'changed'
  }
  return 'silent'
}

/**
 * Returns the file's modification time, or null if it is gone. It opens the file, because NFS then asks the server,
 * whereas it answers a plain stat from its attribute cache.
 */
async function modifiedAt(directory: string, name: string): Promise<bigint | null> {
  const path = join(directory, name)
  try {
    await using handle = await open(path)
    return (await handle.stat({ bigint: true })).mtimeNs
  } catch (error) {
    const code = systemCode(error)
    if (code === 'ENOENT' || code === 'ESTALE') return null
    throw await directoryFailure(directory, error, path)
  }
}
