// Runs `quorate start` as a real process for one test, optionally after a shell command that sets limits or redirects
// its output.

import type { ChildProcessByStdio } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { devNull, tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Readable } from 'node:stream'
import { onTestFinished } from 'vitest'
import { freePorts } from '../../../scripts/harness/ports.ts'
import { until } from '../../../scripts/harness/waiting.ts'
import { ChildNode, withoutSettings } from '../../../src/tools/cli/processes/child-node.ts'
import { POLL_MS_MAX } from '../../suites.ts'

/** Nodes take these in turn, so a restarted node has other ports. No test runs more nodes at a time. */
const PORTS = await freePorts(8)
let started = 0

export function scratchDirectory(): string {
  const path = mkdtempSync(join(tmpdir(), 'quorate-start-'))
  onTestFinished(() => rmSync(path, { recursive: true, force: true }))
  return path
}

export class StartedNode {
  readonly child: ChildProcessByStdio<null, Readable, Readable>
  /** The exit status, once the output is complete. */
  readonly ended: Promise<number | null>
  stdout = ''
  stderr = ''
  readonly #node: ChildNode

  /** `flags` override the defaults: the name `n` and free ports. */
  constructor(flags: Readonly<Record<string, string | number | true>>, before: string = '') {
    const { client, peer } = PORTS[started++ % PORTS.length]!
    const all = { name: 'n', port: client, 'peer-port': peer, 'clock-bound-ms': 50, ...flags }
    const args = Object.entries<string | number | true>(all).map(([flag, value]) =>
      value === true ? `--${flag}` : `--${flag}=${value}`,
    )
    const startedBy = ['sh', '-c', `${before}\nexec "$@"`, 'sh']
    const plan = { name: all.name, args, logFile: devNull, startedBy, isStandalone: true }
    this.#node = new ChildNode(plan, withoutSettings(), (line) => (this.stderr += `${line}\n`))
    this.child = this.#node.child as StartedNode['child']
    this.child.stdout.on('data', (data: Buffer) => (this.stdout += data.toString()))
    this.ended = once(this.child, 'close').then(() => this.child.exitCode)
    onTestFinished(async () => {
      this.child.kill('SIGKILL')
      await this.ended
    })
  }

  /** Resolves with the URL in the ready line. */
  ready(): Promise<string> {
    return this.#node
      .readyWithin(POLL_MS_MAX)
      .catch((error: Error) => Promise.reject(new Error(error.message + this.stderr)))
  }

  /** For a node whose ready line cannot be seen. */
  async serving(url: string): Promise<void> {
    const isReady = (): Promise<boolean> =>
      fetch(`${url}/readyz`).then(
        ({ ok }) => ok,
        () => false,
      )
    await until(
      () => `the node serves; stderr:\n${this.stderr}`,
      () => !this.#node.running || isReady(),
    )
    if (!this.#node.running) throw new Error(`the node exited with ${this.child.exitCode}:\n${this.stderr}`)
  }

  terminate(): Promise<number | null> {
    this.child.kill('SIGTERM')
    return this.ended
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
