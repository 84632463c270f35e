// Runs one node of `quorate dev` or of a test cluster as a child process: starts it, waits for its ready line and stops
// it. It is never restarted. The child exits when its IPC channel closes, so it cannot outlive this process.

import { spawn, type ChildProcess } from 'node:child_process'
import { closeSync, openSync, readFileSync, writeSync } from 'node:fs'
import { extname } from 'node:path'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import { clearTimeout, setTimeout } from '../client/time.ts'
import { serverEnvironment, serverFlags } from './runtime.ts'

export interface ChildNodePlan {
  readonly name: string
  readonly port: number
  readonly peerPort: number
  /** Arguments after `start`. */
  readonly args: readonly string[]
  readonly logFile: string
  /** The Node.js executable; by default this process's. */
  readonly execPath?: string
  /** The command's main file; by default the one that belongs to this module. */
  readonly script?: string | undefined
}

export type Exit = { readonly code: number | null; readonly signal: NodeJS.Signals | null }

export const HOST = '127.0.0.1'
const LOG_TAIL_LINES = 8

export function loopbackFlags(port: number, peerPort: number): string[] {
  return ['--host', HOST, '--port', String(port), '--peer-host', HOST, '--peer-port', String(peerPort)]
}

export class ChildNode {
  readonly plan: ChildNodePlan
  /** Resolves with the child's ready line. Rejects if the child exits first. */
  readonly ready: Promise<string>
  readonly exited: Promise<Exit>
  readonly #child: ChildProcess
  #running = true
  #spawnError: Error | null = null

  /** If `verbose` is given, the child's log is passed to it as well, line by line. */
  constructor(
    plan: ChildNodePlan,
    env: Readonly<Record<string, string | undefined>>,
    verbose: ((line: string) => void) | null,
  ) {
    this.plan = plan
    const log = openSync(plan.logFile, 'a', 0o600)
    const main = plan.script ?? fileURLToPath(new URL(`../main${extname(import.meta.filename)}`, import.meta.url))
    const { execPath = process.execPath } = plan
    this.#child = spawn(execPath, [...serverFlags(env), main, 'start', ...plan.args, '--with-parent'], {
      env: serverEnvironment(env),
      stdio: ['ignore', 'pipe', verbose === null ? log : 'pipe', 'ipc'],
    })
    this.exited = new Promise((resolve) => {
      const end = (code: number | null, signal: NodeJS.Signals | null): void => {
        this.#running = false
        closeLater(log)
        resolve({ code, signal })
      }
      this.#child.once('exit', end)
      this.#child.once('error', (error) => {
        this.#spawnError = error
        end(1, null)
      })
    })
    this.ready = this.#untilReady()
    // Prevents an unhandled rejection if `ready` is never awaited.
    this.ready.catch(() => {})
    const { stderr } = this.#child
    if (verbose !== null && stderr !== null) {
      createInterface({ input: stderr }).on('line', (line) => {
        verbose(line)
        try {
          if (this.#running) writeSync(log, `${line}\n`)
        } catch {
          // The line was shown above; a full disk must not end the cluster.
        }
      })
    }
  }

  get pid(): number | undefined {
    return this.#child.pid
  }

  get running(): boolean {
    return this.#running
  }

  /** Sends SIGTERM, then SIGKILL if the child has not exited within `deadlineMs`. */
  async stop(deadlineMs: number): Promise<Exit> {
    if (this.#running) this.#child.kill('SIGTERM')
    const timer = setTimeout(() => this.#running && this.#child.kill('SIGKILL'), deadlineMs)
    return this.exited.finally(() => clearTimeout(timer))
  }

  kill(): Promise<Exit> {
    if (this.#running) this.#child.kill('SIGKILL')
    return this.exited
  }

  /** The last lines of its log, indented. */
  logTail(): string {
    try {
      const lines = readFileSync(this.plan.logFile, 'utf8').trimEnd().split('\n')
      return lines.slice(-LOG_TAIL_LINES).join('\n').replaceAll(/^/gm, '  ')
    } catch {
      return ''
    }
  }

  async #untilReady(): Promise<string> {
    const { stdout } = this.#child
    return new Promise((resolve, reject) => {
      if (stdout !== null) {
        createInterface({ input: stdout }).on('line', (line) => {
          if (line.startsWith('ready ')) resolve(line)
        })
      }
      void this.exited.then(({ code, signal }) => {
        const how = this.#spawnError?.message ?? signal ?? `exit status ${code}`
        reject(new Error(`${this.plan.name} exited before it was ready (${how})`))
      })
    })
  }
}

/** Delays the close so that log lines still in the pipe can be written. */
function closeLater(file: number): void {
  setTimeout(() => closeSync(file), 100).unref()
}
