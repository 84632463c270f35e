// Fuzzes a real node in a child process over real sockets. It checks every response, and that the process stays alive,
// never blocks its event loop for long, and releases memory and file descriptors. One request counts as one execution.

import { request as httpRequest, Agent } from 'node:http'
import { relative } from 'node:path'
import fc from 'fast-check'
import { corpusOf, keep } from '../corpus.ts'
import { Rng } from '../rng.ts'
import { CPU_MS_MAX, type Failure } from '../engine.ts'
import { minimised } from '../minimise.ts'
import { mutated } from '../mutate.ts'
import { judgeAnswers } from './answers.ts'
import { WatchedNode } from './node.ts'
import { nearlyRight, operationsOf } from './operations.ts'
import { oddRequest, type Conversation, conversationsOf } from './requests.ts'
import { conversation } from './conversation.ts'

export interface HttpOptions {
  readonly executions: number
  readonly seconds: number
  readonly seed: number
  readonly printStatus: (line: string) => void
  /** Whether failing inputs are saved to the corpus. */
  readonly keeps?: boolean
  /** Inputs to send first (default: the corpus). */
  readonly samples?: readonly Buffer[]
}

/** The number of concurrent connections. */
const CONCURRENCY = 12
const CONVERSATIONS = 60
/** A replayed input is sent this many times, split at a random position. */
const REPLAYS = 20
const MUTATIONS_PER_CONVERSATION = 4
const POOL_MAX = 3000
/** Allowed growth in resident memory, which covers the young generation and memory that the allocator retains. */
const GROWTH_MIB_MAX = 200
const FAILURES_MAX = 12
/** The machine itself can stall for several tries in a row. */
const STALL_TRIES = 8

/** Returns the number of failures. */
export async function fuzzHttp(options: HttpOptions): Promise<number> {
  const node = await WatchedNode.start()
  try {
    return await new HttpFuzz(node, options).run()
  } finally {
    await node.end()
  }
}

/** Replays one saved conversation. */
export function replayHttp(bytes: Buffer, printStatus: HttpOptions['printStatus']): Promise<number> {
  const samples = Array.from({ length: REPLAYS }, () => bytes)
  return fuzzHttp({ executions: 0, seconds: 0, seed: 1, printStatus, keeps: false, samples })
}

class HttpFuzz {
  readonly #node: WatchedNode
  readonly #options: HttpOptions
  readonly #rng: Rng
  readonly #pool: Buffer[]
  readonly #statuses = new Map<string, number>()
  readonly #failures = new Map<string, Failure>()
  readonly #probeMs: number[] = []
  /** The conversations since the last poll, which are the suspects if the node stalled or died. */
  #recent: Conversation[] = []
  #executions = 0
  #conversations = 0
  #worstStallMs = 0
  #unconfirmed = 0

  constructor(node: WatchedNode, options: HttpOptions) {
    this.#node = node
    this.#options = options
    this.#rng = new Rng(options.seed)
    this.#pool = [...(options.samples ?? corpusOf('http').map(({ bytes }) => bytes))]
  }

  async run(): Promise<number> {
    const { executions, seconds, seed, printStatus } = this.#options
    const node = this.#node
    printStatus(`http: seed ${seed}, ${executions} requests, a node on port ${node.port}`)
    const began = performance.now()
    const conversations = conversationsOf(fc.oneof(oddRequest, nearlyRight(await operationsOf(node.port))))
    const descriptors = node.descriptors
    let resident = node.residentMiB
    for (const bytes of this.#pool.slice()) await this.#conversation({ bytes, methods: null })
    await this.#pollForStalls()
    const probing = this.#probe()
    let warmedUp = false
    let reportedAt = began
    while (this.#executions < executions && performance.now() - began < seconds * 1000 && node.exit === null) {
      await this.#batch(conversations)
      await this.#pollForStalls()
      if (!warmedUp && this.#executions > executions / 5 && node.exit === null) {
        warmedUp = true
        resident = node.residentMiB
      }
      if (performance.now() - reportedAt > 30_000) {
        reportedAt = performance.now()
        printStatus(`http: ${this.#executions} of ${executions}`)
      }
    }
    await probing.end()
    if (node.exit !== null) this.#fail('died', node.exit, await this.#findCrashingInput())
    else await this.#judgeProcess(resident, descriptors)
    this.#report((performance.now() - began) / 1000)
    return this.#failures.size
  }

  async #batch(conversations: fc.Arbitrary<Conversation>): Promise<void> {
    const waiting: Conversation[] = []
    for (const honest of fc.sample(conversations, { numRuns: CONVERSATIONS, seed: this.#rng.next() | 0 })) {
      waiting.push(honest)
      for (let left = MUTATIONS_PER_CONVERSATION; left > 0; left--) {
        const base = this.#pool.length === 0 || this.#rng.chance(0.6) ? honest.bytes : this.#rng.pick(this.#pool)
        const other = this.#pool.length === 0 ? honest.bytes : this.#rng.pick(this.#pool)
        waiting.push({ bytes: mutated(base, other, this.#rng), methods: null })
      }
    }
    const one = async (): Promise<void> => {
      for (let next = waiting.pop(); next !== undefined && this.#node.exit === null; next = waiting.pop())
        await this.#conversation(next)
    }
    await Promise.all(Array.from({ length: CONCURRENCY }, one))
  }

  async #conversation(sent: Conversation): Promise<void> {
    this.#recent.push(sent)
    this.#conversations++
    const { kinds, wrong } = await this.#judge(sent)
    this.#executions += sent.methods?.length ?? 1
    let isNew = false
    for (const kind of kinds) {
      const times = this.#statuses.get(kind) ?? 0
      this.#statuses.set(kind, times + 1)
      isNew ||= times < 20
    }
    if (isNew || this.#rng.chance(0.01)) {
      if (this.#pool.length < POOL_MAX) this.#pool.push(sent.bytes)
      else this.#pool[this.#rng.below(POOL_MAX)] = sent.bytes
    }
    if (wrong === null || this.#failures.size >= FAILURES_MAX || this.#failures.has(shapeOf(wrong))) return
    // If the node has died, `run` reports that once instead of once per unanswered conversation.
    if ((await this.#node.watched()) === null) return
    this.#fail(wrong, wrong, sent.bytes)
    const again = async (bytes: Buffer): Promise<boolean> =>
      this.#node.exit === null && shapeOf((await this.#judge({ bytes, methods: null })).wrong ?? '') === shapeOf(wrong)
    if (await again(sent.bytes)) this.#fail(wrong, wrong, await minimised(sent.bytes, again))
  }

  async #judge({
    bytes,
    methods,
  }: Conversation): Promise<{ readonly kinds: readonly string[]; readonly wrong: string | null }> {
    const cut = this.#rng.below(bytes.length + 1)
    const pieces = this.#rng.chance(0.5) ? [bytes] : [bytes.subarray(0, cut), bytes.subarray(cut)]
    const { received, end } = await conversation(this.#node.port, pieces)
    const { statuses, ends, wrong } = judgeAnswers(received, methods)
    const kind = methods === null ? 'mutated' : 'grammar'
    const kinds = statuses.length === 0 ? [`${kind} ${end}`] : statuses.map((status) => `${kind} ${status}`)
    if (end === 'silent')
      return { kinds, wrong: `the connection was still open after 15 s (statuses ${statuses.join()}): ${kind}` }
    if (wrong !== null) return { kinds, wrong }
    if (methods !== null && statuses.length !== methods.length && !ends)
      return { kinds, wrong: `some requests were not answered: ${end}` }
    return { kinds, wrong: null }
  }

  #fail(what: string, detail: string, bytes: Buffer): void {
    const signature = shapeOf(what)
    this.#failures.set(signature, { harness: 'talk', bytes, signature: `talk ${signature}`, detail })
  }

  async #pollForStalls(): Promise<void> {
    const watched = await this.#node.watched()
    if (watched === null) return
    const recent = this.#recent
    this.#recent = []
    const worst = Math.max(0, ...watched.stalls.map(([, cpuMs]) => cpuMs))
    if (worst <= CPU_MS_MAX) {
      this.#worstStallMs = Math.max(this.#worstStallMs, worst)
      return
    }
    // Replay the suspects one at a time. Only a stall that repeats on every try is a failure.
    for (const sent of recent) {
      let least = Infinity
      for (let again = 0; again < STALL_TRIES && least > CPU_MS_MAX; again++) {
        this.#recent = [sent]
        await conversation(this.#node.port, [sent.bytes])
        const then = await this.#node.watched()
        if (then === null) return
        least = Math.min(least, then.worstMs)
      }
      this.#worstStallMs = Math.max(this.#worstStallMs, least === Infinity ? 0 : least)
      if (least > CPU_MS_MAX)
        return this.#fail('stalls the event loop', `${least.toFixed(0)} ms of CPU time in one turn`, sent.bytes)
    }
    this.#unconfirmed++
  }

  /**
   * Replays the recent conversations against a new node to find the one that kills it. Returns an empty buffer if none
   * does so alone.
   */
  async #findCrashingInput(): Promise<Buffer> {
    const node = await WatchedNode.start()
    try {
      for (const { bytes } of this.#recent) {
        await conversation(node.port, [bytes])
        if ((await node.watched()) === null) return bytes
      }
      return Buffer.alloc(0)
    } finally {
      await node.end()
    }
  }

  /** Polls `/healthz` as an independent client while the fuzzing runs. */
  #probe(): { end(): Promise<void> } {
    const agent = new Agent({ keepAlive: true })
    let isOver = false
    const ask = (): Promise<void> =>
      new Promise((resolve) => {
        const asked = performance.now()
        const request = httpRequest({ port: this.#node.port, path: '/healthz', agent }, (response) => {
          response.resume()
          response.on('end', () => {
            if (response.statusCode === 200) this.#probeMs.push(performance.now() - asked)
            else this.#fail('not healthy', `healthz answered ${response.statusCode}`, Buffer.alloc(0))
            resolve()
          })
        })
        request.on('error', () => resolve())
        request.end()
      })
    const all = (async (): Promise<void> => {
      while (!isOver && this.#node.exit === null) {
        await ask()
        await new Promise((resolve) => setTimeout(resolve, 20))
      }
      agent.destroy()
    })()
    return {
      end: () => {
        isOver = true
        return all
      },
    }
  }

  async #judgeProcess(resident: number, descriptors: number): Promise<void> {
    const node = this.#node
    const until = performance.now() + 5000
    while (node.descriptors > descriptors + 2 && performance.now() < until)
      await new Promise((resolve) => setTimeout(resolve, 50))
    const left = node.descriptors
    const grown = node.residentMiB - resident
    const { heapUsed = 0, arrayBuffers = 0 } = (await node.watched()) ?? {}
    this.#options.printStatus(
      `http: resident ${resident} MiB after warm-up, ${node.residentMiB} MiB at the end (heap ${heapUsed >> 20}, ` +
        `buffers ${arrayBuffers >> 20}); descriptors ${descriptors} before, ${left} after`,
    )
    if (left > descriptors + 2) this.#fail('descriptors leak', `${descriptors} before, ${left} after`, Buffer.alloc(0))
    if (grown > GROWTH_MIB_MAX) this.#fail('memory grows', `by ${grown} MiB`, Buffer.alloc(0))
    if (/internal error|\bbug\b/.test(node.log))
      this.#fail('the node logged a bug', node.log.slice(-3000), Buffer.alloc(0))
  }

  #report(seconds: number): void {
    const { printStatus, seed, executions, keeps = true } = this.#options
    const sorted = this.#probeMs.toSorted((a, b) => a - b)
    const at = (share: number): string => (sorted[Math.floor(share * (sorted.length - 1))] ?? NaN).toFixed(1)
    const rate = Math.round(this.#executions / seconds)
    printStatus(
      `http: ${this.#executions} requests on ${this.#conversations} connections in ${seconds.toFixed(0)} s (${rate} a second)`,
    )
    const ordered = [...this.#statuses].sort((a, b) => b[1] - a[1])
    printStatus(`  ${ordered.map(([kind, times]) => `${kind}: ${times}`).join(', ')}`)
    printStatus(
      `  concurrent /healthz: ${sorted.length} requests, p50 ${at(0.5)} ms, p99 ${at(0.99)} ms, max ${at(1)} ms`,
    )
    printStatus(
      `  longest stall: ${this.#worstStallMs.toFixed(0)} ms of CPU time; ${this.#unconfirmed} longer ones did not repeat`,
    )
    for (const failure of this.#failures.values()) {
      printStatus(`FAILED http ${failure.signature}\n  ${failure.detail.slice(0, 1500)}`)
      // A failure without an input was caused by the run as a whole.
      const isKept = keeps && failure.bytes.length > 0
      const again = isKept
        ? `--replay ${relative(process.cwd(), keep('http', failure))}`
        : `http --seed ${seed} --executions ${executions}`
      if (executions > 0) printStatus(`  reproduce: npm run fuzz -- ${again}`)
    }
  }
}

function shapeOf(text: string): string {
  return text.replace(/\d{4,}/g, '#').slice(0, 60)
}
