// Runs `quorate start` as a real process for one test, optionally after a shell command that sets limits or redirects
// its output.

import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { onTestFinished } from 'vitest'
import { until } from '../../scripts/torture/waiting.ts'

export const WITHIN_MS = 60_000

export function scratchDirectory(): string {
  const path = mkdtempSync(join(tmpdir(), 'quorate-start-'))
  onTestFinished(() => rmSync(path, { recursive: true, force: true }))
  return path
}

export class StartedNode {
  readonly child: ChildProcessWithoutNullStreams
  /** The exit status, once the output is complete. */
  readonly ended: Promise<number | null>
  stdout = ''
  stderr = ''

  /** `flags` override the defaults: the name `n` and free ports. */
  constructor(flags: Readonly<Record<string, string | number | true>>, before: string = '') {
    const all = { name: 'n', port: 0, 'peer-port': 0, 'clock-bound-ms': 50, ...flags }
    const args = Object.entries<string | number | true>(all).map(([flag, value]) =>
      value === true ? `--${flag}` : `--${flag}=${value}`,
    )
    const command = [process.execPath, '--disable-warning=ExperimentalWarning', 'src/main.ts', 'start', ...args]
    this.child = spawn('sh', ['-c', `${before}\nexec "$@"`, 'sh', ...command])
    this.child.stdout.on('data', (data: Buffer) => (this.stdout += data.toString()))
    this.child.stderr.on('data', (data: Buffer) => (this.stderr += data.toString()))
    this.ended = once(this.child, 'close').then(() => this.child.exitCode)
    onTestFinished(async () => {
      this.child.kill('SIGKILL')
      await this.ended
    })
  }

  /** Resolves with the URL in the ready line. */
  async ready(): Promise<string> {
    await this.#until('a ready line', () => this.stdout.endsWith('\n'))
    return this.stdout.split(' ')[2] ?? ''
  }

  /** For a node whose ready line cannot be seen. */
  async serving(url: string): Promise<void> {
    const isReady = (): Promise<boolean> =>
      fetch(`${url}/readyz`).then(
        ({ ok }) => ok,
        () => false,
      )
    await this.#until('readiness', isReady)
  }

  terminate(): Promise<number | null> {
    this.child.kill('SIGTERM')
    return this.ended
  }

  async #until(what: string, holds: () => boolean | Promise<boolean>): Promise<void> {
    await until(
      () => `${what}; stderr:\n${this.stderr}`,
      () => this.child.exitCode !== null || holds(),
      WITHIN_MS,
    )
    if (this.child.exitCode !== null) throw new Error(`the node exited with ${this.child.exitCode}:\n${this.stderr}`)
  }
}

/** The status of a PUT of `body` under `key`. */
export async function put(
  url: string,
  key: string,
  body: string,
  headers: Record<string, string> = {},
): Promise<number> {
  const response = await fetch(`${url}/v1/kv/b/${key}`, { method: 'PUT', body, headers })
  await response.arrayBuffer()
  return response.status
}
