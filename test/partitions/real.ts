// Plays schedules against real processes, over HTTP. They differ from simulated nodes in three ways: a power cut is a
// SIGKILL, read repair cannot be switched off, and links are cut only between whole groups of nodes.

import assert from 'node:assert'
import { setTimeout } from 'node:timers/promises'
import { vi } from 'vitest'
import { startCluster, type TestCluster } from '../../src/tools/testing/index.ts'
import type { Cluster, Found, Stored } from './cluster.ts'
import { KEY } from './generator.ts'
import type { Model } from './model.ts'
import { neighboursOf } from './neighbours.ts'
import type { Schedule } from './schedule.ts'

interface Answer {
  readonly status: number
  readonly headers: Headers
  readonly text: string
}

/** The default size of the ring. Keys that share one of its partitions also share one in any smaller ring. */
const PARTITIONS = 1024
/** A little less than the nodes' hedge delay, because their timers are coarse. */
const LATE_MS = 200

export function startProcesses(nodes: number): Promise<TestCluster> {
  // A stall of a busy machine must not look like a fault that the schedule does not have.
  const args = '--heartbeat-ms 2000 --failure-timeout-ms 8000 --anti-entropy-interval-ms 2000'.split(' ')
  return startCluster({ nodes, args })
}

export class RealCluster implements Cluster {
  primaries: readonly string[] = []
  readonly #processes: TestCluster
  /** The bucket and the key, as in a URL. */
  readonly #key: string
  readonly #bucket: string
  readonly #neighbours: Iterator<string, never>

  /** A real node cannot be asked to lose a value that has a TTL. */
  static canPlay({ nodes, ttlMs, steps }: Schedule, processes: TestCluster): boolean {
    return nodes === processes.nodes.length && ttlMs === undefined && steps.every((step) => step.do !== 'cut')
  }

  static async prepare(processes: TestCluster, bucket: string, schedule: Schedule): Promise<RealCluster> {
    const { n, r, w, conflict, sloppy, repairs } = schedule
    const cluster = new RealCluster(processes, bucket)
    // A member that has just started, or is slow to answer, holds up the creation of a bucket.
    const create = (): Promise<unknown> => cluster.#json('node-0', `buckets/${bucket}`, { n, r, w, conflict, sloppy })
    await vi.waitFor(create, { interval: 200 })
    for (const { name } of processes.nodes) await cluster.setRepairs(name, repairs)
    const placement = await cluster.#json<{ preferenceList: string[] }>('node-0', `ring/${cluster.#key}`)
    cluster.primaries = placement.preferenceList
    return cluster
  }

  private constructor(processes: TestCluster, bucket: string) {
    this.#processes = processes
    this.#key = `${bucket}/${KEY}`
    this.#bucket = bucket
    this.#neighbours = neighboursOf(bucket, PARTITIONS)
  }

  setLinks(model: Model): Promise<void> {
    const sides = Map.groupBy(model.nodes, (node) => model.nodes.find((other) => !model.isCut(node, other)))
    return sides.size === 1 ? this.#processes.heal() : this.#processes.partition(...sides.values())
  }

  crash(node: string): Promise<void> {
    return this.#processes.kill(node)
  }

  restart(node: string): Promise<void> {
    return this.#processes.restart(node)
  }

  async reachedBy(node: string): Promise<string[]> {
    const { members } = await this.#json<{ members: { name: string; reachableFrom: string }[] }>(node, 'cluster')
    return members
      .filter(({ name, reachableFrom }) => name === node || reachableFrom === 'here')
      .map(({ name }) => name)
  }

  sleep(milliseconds: number): Promise<void> {
    return setTimeout(milliseconds)
  }

  async get(through: string, r?: 'all'): Promise<Found | null> {
    const headers = r ? { 'quorate-r': r, 'quorate-sloppy': 'false' } : {}
    const answer = await this.#onKey(through, { headers })
    if (!answer) return null
    const context = answer.headers.get('quorate-context') ?? undefined
    return { values: valuesOf(answer), context, etag: answer.headers.get('etag') }
  }

  async put(through: string, value: string, context?: string): Promise<Stored | null> {
    const startedAt = performance.now()
    const answer = await this.#onKey(through, { method: 'PUT', body: value, headers: contextHeader(context) })
    const version = answer?.headers.get('quorate-version')
    if (!answer || !version) return null
    const [, guarantee = 'missing'] = /guarantee="(\w+)"/.exec(answer.headers.get('quorate-receipt') ?? '') ?? []
    return { version, guarantee: performance.now() - startedAt < LATE_MS ? guarantee : null }
  }

  async putIf(through: string, value: string, etag: string | null): Promise<boolean> {
    const headers = etag === null ? { 'if-none-match': '*' } : { 'if-match': etag }
    const answer = await this.#onKey(through, { method: 'PUT', body: value, headers })
    return answer !== null && answer.status < 300
  }

  async delete(through: string, context?: string): Promise<boolean> {
    return (await this.#onKey(through, { method: 'DELETE', headers: contextHeader(context) })) !== null
  }

  async increment(through: string): Promise<number | null> {
    const answer = await this.#onKey(through, { method: 'POST' }, '/increment')
    return answer && (JSON.parse(answer.text) as { value: number }).value
  }

  async versionsOn(node: string): Promise<string[]> {
    return (await this.#json<{ versions: string[] }>(node, `dev/replica/${this.#key}`)).versions
  }

  async hintsOn(node: string): Promise<number> {
    return (await this.#json<{ hints: number }>(node, 'hints')).hints
  }

  async putNeighbour(through: string, ttlMs: number): Promise<boolean> {
    const key = this.#neighbours.next().value
    const path = `kv/${this.#bucket}/${key}?ttl=${ttlMs}ms&timeout=20s`
    return (await this.#send(through, path, { method: 'PUT', body: key })).status < 300
  }

  async loseCopy(node: string): Promise<boolean> {
    return (await this.#send(node, `dev/replica/${this.#key}`, { method: 'DELETE' })).status === 200
  }

  async setRepairs(node: string, repairs: Schedule['repairs']): Promise<void> {
    const switches = { handoff: repairs.includes('handoff'), antiEntropy: repairs.includes('antiEntropy') }
    await this.#json(node, 'dev/repair', switches)
  }

  /** A fault may cause a 503 or a broken connection, which give null, but no other error. */
  async #onKey(node: string, init: RequestInit, suffix = ''): Promise<Answer | null> {
    const answer = await this.#send(node, `kv/${this.#key}${suffix}?timeout=20s`, init).catch(() => null)
    if (answer === null || answer.status === 503) return null
    assert(
      answer.status <= 300 || [404, 412].includes(answer.status),
      `${node} answered ${answer.status} ${answer.text}`,
    )
    return answer
  }

  /** Sends a GET, or a PUT of `body`. */
  async #json<T>(node: string, path: string, body?: object): Promise<T> {
    const put = { method: 'PUT', headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) }
    const { status, text } = await this.#send(node, path, body ? put : {})
    assert(status < 300, `${node} answered /v1/${path} with ${status} ${text}`)
    return JSON.parse(text) as T
  }

  async #send(node: string, path: string, init: RequestInit): Promise<Answer> {
    const response = await fetch(`${this.#processes.node(node).url}/v1/${path}`, init)
    return { status: response.status, headers: response.headers, text: await response.text() }
  }
}

function contextHeader(context: string | undefined): Record<string, string> {
  return context ? { 'quorate-context': context } : {}
}

function valuesOf({ status, text }: Answer): string[] {
  if (status === 404) return []
  if (status === 200) return [text]
  return (JSON.parse(text) as { siblings: { text: string }[] }).siblings.map((sibling) => sibling.text)
}
