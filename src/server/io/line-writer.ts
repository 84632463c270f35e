// Writes lines to stdout or stderr without ever failing the process. A line is written synchronously, so that it
// survives a kill. If the write fails (a full disk, a closed or stalled pipe), lines wait in a bounded queue and are
// retried; beyond the bound they are dropped. pino's own destination does not fit: it throws on ENOSPC, stops for good
// on EPIPE, and blocks the event loop on a stalled pipe. Invariant: lines come out whole and in order.
//
// A synchronous write to a hung disk would block the event loop. So if the output is a file on a disk that has a slow
// call in progress (`FileDisk.isLate`), lines are written through the thread pool.

import { fstatSync, statSync, write, writeSync } from 'node:fs'
import { setTimeout as delay } from 'node:timers/promises'
import { systemCode } from './system-error.ts'

export const QUEUED_BYTES_MAX: number = 1 << 20
const RETRY_MS = 20

export class LineWriter {
  /** Called when the output works again after lines were dropped. `cause` is the code of the last failed write. */
  onDropped: (lines: number, cause: string) => void = () => {}
  readonly #fd: number
  readonly #queue: Buffer[] = []
  #queuedBytes = 0
  #dropped = 0
  #cause = ''
  #retry: NodeJS.Timeout | null = null
  #mayHang: () => boolean = () => false
  #isWritingInThread = false

  constructor(fd: number) {
    this.#fd = fd
  }

  /**
   * Makes writes use the thread pool while `isLate` says that the disk of `directory` may be hung. It has no effect
   * unless the output is a file on that disk.
   */
  avoidHungDisk(directory: string, isLate: () => boolean): void {
    const output = fstatSync(this.#fd)
    if (output.isFile() && output.dev === statSync(directory, { throwIfNoEntry: false })?.dev) this.#mayHang = isLate
  }

  write(line: string): void {
    const bytes = Buffer.from(line)
    const isBlocked = this.#retry !== null || this.#isWritingInThread
    if (isBlocked && this.#queuedBytes + bytes.length > QUEUED_BYTES_MAX) {
      this.#dropped++
      return
    }
    this.#queue.push(bytes)
    this.#queuedBytes += bytes.length
    if (!isBlocked) this.#drain()
  }

  /** Before the process exits: gives a slow reader at most `withinMs` to take the queued lines. */
  async flush(withinMs: number): Promise<void> {
    const giveUpAt = performance.now() + withinMs
    this.#drain()
    while (this.#queue.length > 0 && this.#cause === 'EAGAIN' && performance.now() < giveUpAt) await delay(RETRY_MS)
  }

  #drain(): void {
    if (this.#isWritingInThread) return
    if (this.#retry !== null) clearTimeout(this.#retry)
    this.#retry = null
    try {
      for (let head = this.#queue[0]; head !== undefined; head = this.#queue[0]) {
        if (this.#mayHang()) return this.#writeInThread(head)
        this.#advance(head, writeSync(this.#fd, head))
      }
    } catch (error) {
      return this.#retryLater(error)
    }
    const dropped = this.#dropped
    this.#dropped = 0
    if (dropped > 0) this.onDropped(dropped, this.#cause)
  }

  #writeInThread(head: Buffer): void {
    this.#isWritingInThread = true
    this.#cause = 'EAGAIN'
    write(this.#fd, head, (error, written) => {
      this.#isWritingInThread = false
      if (error) return this.#retryLater(error)
      this.#advance(head, written)
      this.#drain()
    })
  }

  #advance(head: Buffer, written: number): void {
    this.#queuedBytes -= written
    if (written === head.length) this.#queue.shift()
    else this.#queue[0] = head.subarray(written)
  }

  #retryLater(error: unknown): void {
    this.#cause = systemCode(error) ?? 'unknown'
    this.#retry = setTimeout(() => this.#drain(), RETRY_MS).unref()
  }
}

export interface StandardOutputs {
  readonly stdout: LineWriter
  readonly stderr: LineWriter
}

/** With `2>&1` both share one writer, so that a line of one never lands inside a half-written line of the other. */
export function standardOutputs(): StandardOutputs {
  const out = fstatSync(1, { bigint: true })
  const err = fstatSync(2, { bigint: true })
  const stderr = new LineWriter(2)
  const isSame = out.ino !== 0n && out.ino === err.ino && out.dev === err.dev
  return { stdout: isSame ? stderr : new LineWriter(1), stderr }
}
