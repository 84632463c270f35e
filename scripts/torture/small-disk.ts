// A small tmpfs that can be filled completely with a ballast file and freed again. It is unmounted when this process
// exits, unless the process is killed with SIGKILL.

import { execFileSync, spawnSync } from 'node:child_process'
import { closeSync, mkdirSync, openSync, rmSync, writeSync } from 'node:fs'
import { join } from 'node:path'
import { whyFails } from './probe.ts'

const CHUNK = Buffer.alloc(1 << 20)

export class SmallDisk {
  readonly mountPoint: string
  readonly #onExit = (): void => this.#unmount()

  /** `size` has the syntax of the tmpfs mount option, such as `64m`. */
  constructor(folder: string, name: string, size: string) {
    this.mountPoint = join(folder, `${name}-disk`)
    mkdirSync(this.mountPoint)
    execFileSync('mount', ['-t', 'tmpfs', '-o', `size=${size}`, 'tmpfs', this.mountPoint], { stdio: 'pipe' })
    process.on('exit', this.#onExit)
  }

  /** Uses up all remaining space. */
  fill(): void {
    const file = openSync(this.#ballast, 'a')
    try {
      for (let chunk = CHUNK.length; chunk >= 512;) {
        try {
          writeSync(file, CHUNK, 0, chunk)
        } catch (error) {
          if (!(error instanceof Error && 'code' in error && error.code === 'ENOSPC')) throw error
          chunk /= 2
        }
      }
    } finally {
      closeSync(file)
    }
  }

  makeSpace(): void {
    rmSync(this.#ballast, { force: true })
  }

  [Symbol.dispose](): void {
    process.off('exit', this.#onExit)
    this.#unmount()
  }

  get #ballast(): string {
    return join(this.mountPoint, 'ballast')
  }

  #unmount(): void {
    spawnSync('umount', ['-l', this.mountPoint])
    // Use rmdir, which fails harmlessly if the disk is still mounted.
    spawnSync('rmdir', [this.mountPoint])
  }
}

/** Returns why a tmpfs cannot be mounted on this machine, or null if it can. */
export function whyNoSmallDisk(folder: string): string | null {
  return whyFails(() => new SmallDisk(folder, 'probe', '1m')[Symbol.dispose]())
}
