// Runs a page's commands in a shell, in a temporary directory. The ports in the page are translated to free ones in
// each command, and back in its output. Invariant: `clear` leaves no process and no file behind.
//
// A fallback stands in for a replica that stalls for a quarter of a second, which changes receipts and leaves hints. So
// curl turns sloppy quorums off, except between a `kill` and the next start of a node.

import { type ChildProcess, spawn } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { HOST } from '../../src/tools/cli/child-node.ts'
import { MAIN } from '../harness/node-process.ts'
import { freeBasePort } from '../harness/ports.ts'

/** The five nodes of `npm start` and the two that the tutorial adds. */
const NODES = 7
/** In the page, node i has the client port `READER_PORT + STEP * i`, and the next two for peers and Redis clients. */
const READER_PORT = 7480
const STEP = 10
const SPAN = STEP * (NODES - 1) + 2

const NODE = `exec '${process.execPath}' --disable-warning=ExperimentalWarning '${MAIN}'`
export const START = 'npm ci && npm start'
const COMMAND = 'npm run -s quorate --'
const READY_WITHIN_MS = 60_000

interface Running {
  readonly child: ChildProcess
  readonly ended: Promise<void>
}

export class Stage {
  readonly #folder: string
  readonly #basePort: number
  readonly #running: Running[] = []

  private constructor(folder: string, basePort: number) {
    this.#folder = folder
    this.#basePort = basePort
  }

  static async open(): Promise<Stage> {
    const basePort = await freeBasePort(NODES)
    return new Stage(mkdtempSync(join(tmpdir(), 'quorate-walk-')), basePort)
  }

  /** The address of the cluster's first node. */
  get url(): string {
    return `http://${HOST}:${this.#basePort}`
  }

  /** Runs a command and returns its stdout with the page's ports. A server is left running once it is ready. */
  async run(command: string): Promise<readonly string[]> {
    if (command === START) {
      // Dependencies are already installed, so only start the cluster, on the free ports.
      return this.#serve(`${NODE} dev --base-port ${this.#basePort}`, /^Ctrl-C /)
    }
    if (command.startsWith('kill ')) writeFileSync(join(this.#folder, '.curlrc'), '')
    const here = this.#toHere(command).replaceAll(COMMAND, NODE)
    if (command.startsWith(`${COMMAND} start `)) return this.#serve(here, /^ready /)
    const { child, ended } = this.#spawn(here)
    const chunks: Buffer[] = []
    child.stdout?.on('data', (chunk: Buffer) => chunks.push(chunk))
    await ended
    return this.#toReader(Buffer.concat(chunks).toString())
  }

  async clear(): Promise<void> {
    // Nodes that the page started separately are not children of the cluster, so stop each process, newest first.
    for (const { child, ended } of this.#running.reverse()) {
      if (child.exitCode === null && child.signalCode === null) child.kill('SIGTERM')
      const timer = setTimeout(() => child.kill('SIGKILL'), 20_000)
      await ended
      clearTimeout(timer)
    }
    rmSync(this.#folder, { recursive: true, force: true, maxRetries: 20, retryDelay: 100 })
  }

  #serve(command: string, lastLine: RegExp): Promise<readonly string[]> {
    writeFileSync(join(this.#folder, '.curlrc'), 'header = "Quorate-Sloppy: false"\n')
    const { child, ended } = this.#spawn(command)
    return new Promise((done, fail) => {
      let printed = ''
      let stderr = ''
      const timer = setTimeout(
        () => fail(new Error(`the server was not ready in time: ${command}\n${stderr}`)),
        READY_WITHIN_MS,
      )
      child.stderr?.on('data', (chunk: Buffer) => (stderr += chunk.toString()))
      child.stdout?.on('data', (chunk: Buffer) => {
        printed += chunk.toString()
        const lines = printed.split('\n')
        // The last element is an incomplete line.
        if (!lines.slice(0, -1).some((line) => lastLine.test(line))) return
        clearTimeout(timer)
        done(this.#toReader(printed))
      })
      void ended.then(() => {
        clearTimeout(timer)
        fail(new Error(`the server exited before it was ready: ${command}\n${stderr}`))
      })
    })
  }

  #spawn(command: string): Running {
    const env = { ...process.env, CURL_HOME: this.#folder, QUORATE_URL: this.url }
    const child = spawn('bash', ['-c', command], { cwd: this.#folder, env, stdio: ['ignore', 'pipe', 'pipe'] })
    const running = { child, ended: new Promise<void>((done) => child.once('close', () => done())) }
    this.#running.push(running)
    return running
  }

  #toHere(command: string): string {
    // A process id may look like a port.
    if (command.startsWith('kill ')) return command
    return command.replaceAll(/\b7\d{3}\b/g, (port) => translate(port, READER_PORT, this.#basePort))
  }

  #toReader(printed: string): readonly string[] {
    return printed
      .replaceAll('\r\n', '\n')
      .replaceAll(/(?<=127\.0\.0\.1:|redis-cli -p )\d+/g, (port) => translate(port, this.#basePort, READER_PORT))
      .split('\n')
  }
}

function translate(port: string, fromBase: number, toBase: number): string {
  const offset = Number(port) - fromBase
  return offset >= 0 && offset <= SPAN ? String(toBase + offset) : port
}
