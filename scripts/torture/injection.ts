// Makes a running process's system calls fail or slow down by attaching strace to it. A failed call is never executed,
// so its data does not reach the page cache. A plain kill is therefore enough to expose an acknowledgement that did not
// wait for the write.
//
// strace exits when `end` is called or this process exits, and the traced process then continues normally.

import { type ChildProcess, spawn, spawnSync } from 'node:child_process'
import { readFileSync, rmSync } from 'node:fs'
import { until } from '../harness/waiting.ts'

/**
 * The calls that write the WAL. It is opened with O_DSYNC, so they also sync it (`src/server/io/file-disk.ts`). Sockets use
 * other calls and are not affected.
 */
export const WRITES = 'pwrite64,pwritev,pwritev2'
export const SYNCS = 'fdatasync,fsync'
const ATTACH_WITHIN_MS = 10_000

export class Injection {
  readonly #strace: ChildProcess
  readonly #log: string
  #stderr = ''
  #ended = false
  readonly #onExit = (): void => void this.#strace.kill('SIGTERM')

  /** `what` is the last part of `strace -e inject=`, such as `error=EIO`, `error=EIO:when=3` or `delay_enter=500ms`. */
  constructor(pid: number, calls: string, what: string, log: string) {
    this.#log = log
    const trace = ['-f', '-p', String(pid), '-o', log, '-e', `trace=${calls}`, '-e', `inject=${calls}:${what}`]
    this.#strace = spawn('strace', trace, { stdio: ['ignore', 'ignore', 'pipe'] })
    this.#strace.stderr?.on('data', (chunk: Buffer) => (this.#stderr += chunk.toString()))
    this.#strace.once('error', (error) => (this.#stderr += `${error.message} (Debian, Ubuntu: apt-get install strace)`))
    this.#strace.once('close', () => (this.#ended = true))
    process.on('exit', this.#onExit)
  }

  /** Waits until strace has attached to all threads. Throws if it cannot attach. */
  async attached(): Promise<this> {
    const isAttached = (): boolean => /Process \d+ attached/.test(this.#stderr)
    await until('strace is attached', () => isAttached() || this.#ended, ATTACH_WITHIN_MS, 5)
    if (!isAttached()) {
      process.off('exit', this.#onExit)
      throw new Error(`strace: ${this.#stderr.trim()}`)
    }
    return this
  }

  /** The number of calls that were failed or delayed so far. */
  get count(): number {
    try {
      return readFileSync(this.#log, 'utf8').split(/\((?:INJECTED|DELAYED)\)/).length - 1
    } catch {
      return 0
    }
  }

  /** Detaches strace and returns the final count. */
  async end(): Promise<number> {
    this.#strace.kill('SIGTERM')
    await until('strace has ended', () => this.#ended, ATTACH_WITHIN_MS, 5)
    process.off('exit', this.#onExit)
    const count = this.count
    rmSync(this.#log, { force: true })
    return count
  }
}

/** Returns why fault injection is unavailable on this machine, or null if it works. `log` is a scratch file. */
export async function whyNoInjection(log: string): Promise<string | null> {
  if (process.platform !== 'linux') return 'this needs Linux'
  if (spawnSync('strace', ['-V']).error) return 'strace is not installed (Debian, Ubuntu: apt-get install strace)'
  const sleeper = spawn('sleep', ['60'], { stdio: 'ignore' })
  try {
    const injection = await new Injection(sleeper.pid ?? 0, SYNCS, 'error=EIO', log).attached()
    await injection.end()
    return null
  } catch (error) {
    return error instanceof Error ? error.message : String(error)
  } finally {
    sleeper.kill('SIGKILL')
  }
}
