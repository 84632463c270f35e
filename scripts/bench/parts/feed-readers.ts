// What one write costs the cluster while many readers on one node follow its key or its bucket's change feed.

import { setMaxListeners } from 'node:events'
import { setTimeout as delay } from 'node:timers/promises'
import type { Cluster } from '../../harness/cluster.ts'
import { BUCKET } from '../../harness/load/dialects.ts'
import { threadCpuSeconds } from '../../harness/proc.ts'
import { peerBytesOf } from './cluster.ts'
import { figuresOf } from './figures.ts'
import { markdown, printStatus } from './report.ts'
import { inRounds, warmUntilSteady } from './rounds.ts'

/** Calls `onAnswer` for each response or event until `signal` aborts. */
type Reader = (url: string, onAnswer: (keys: number) => void, signal: AbortSignal) => Promise<void>

const READERS = 50
const ROUNDS = 5
const WRITES_PER_TURN = 20
/** Lets the readers return to waiting before the next write. */
const PAUSE_MS = 60
const DEADLINE_MS = 120_000
const KEY_PATH = `/v1/kv/${BUCKET}/followed`
const FEED_PATH = `/v1/changes/${BUCKET}?cursor=now`

const stream: Reader = async (url, onAnswer, signal) => {
  const response = await fetch(url, { signal, headers: { accept: 'text/event-stream' } })
  const { ok, body } = response
  if (!ok || body === null) throw new Error(`${url} answered with ${await response.text()}`)
  let rest = ''
  for await (const text of body.pipeThrough(new TextDecoderStream())) {
    const events = (rest + text).split('\n\n')
    rest = events.pop() ?? ''
    onAnswer(events.filter((event) => event.includes('"key"')).length)
  }
  throw new Error(`the stream of ${url} has ended`)
}

const poll: Reader = async (url, onAnswer, signal) => {
  const headers = { 'content-type': 'application/json' }
  let question = {}
  for (;;) {
    const response = await fetch(url, { signal, method: 'POST', headers, body: JSON.stringify(question) })
    if (!response.ok) throw new Error(`${url} answered with ${await response.text()}`)
    const { cursor, changes } = (await response.json()) as { cursor: string; changes: unknown[] }
    question = { cursor, wait: '10s' }
    onAnswer(changes.length)
  }
}

interface Case {
  readonly name: string
  readonly read: Reader
  readonly path: string
  readonly seesWrites: boolean
}

/** A subscription outlasts its readers by a minute, so the case that should cause no notifications comes first. */
const CASES: readonly Case[] = [
  { name: 'Feed streams of another prefix', read: stream, path: `${FEED_PATH}&prefix=other`, seesWrites: false },
  { name: 'Watches of the key', read: stream, path: `${KEY_PATH}/watch`, seesWrites: true },
  { name: 'Feed streams', read: stream, path: FEED_PATH, seesWrites: true },
  { name: 'Feed consumers that poll', read: poll, path: FEED_PATH, seesWrites: true },
]

/** Returns a table. Its figures include the write itself and the nodes' background work. */
export async function readerCosts(cluster: Cluster): Promise<string> {
  const rows: string[][] = []
  for (const one of CASES) {
    printStatus(one.name)
    rows.push([one.name, ...(await measure(cluster, one))])
  }
  return markdown([`${READERS} readers`, 'CPU ms of all nodes for a write', 'kB between nodes'], rows)
}

async function measure(cluster: Cluster, { read, path, seesWrites }: Case): Promise<string[]> {
  const ended = new AbortController()
  const signal = AbortSignal.any([ended.signal, AbortSignal.timeout(DEADLINE_MS)])
  setMaxListeners(0, signal)
  const started = new Set<number>()
  const informed = new Set<number>()
  const readers = Array.from({ length: READERS }, async (_, reader) => {
    // A first page visits every partition, so the readers start one after another.
    await until(() => started.size >= reader)
    const onAnswer = (keys: number): void => {
      started.add(reader)
      if (keys > 0) informed.add(reader)
    }
    await read(cluster.node(0).url + path, onAnswer, signal)
  })
  async function until(isDone: () => boolean): Promise<void> {
    while (!isDone()) await delay(5, null, { signal })
  }
  async function write(count: number): Promise<void> {
    for (let at = 0; at < count; at++) {
      informed.clear()
      await cluster.call(cluster.node(0), 'PUT', KEY_PATH, { body: Buffer.from(String(at)) })
      if (seesWrites) await until(() => informed.size === READERS)
      await delay(PAUSE_MS)
    }
  }
  async function turn(): Promise<{ ms: number; kilobytes: number }> {
    const bytesBefore = await peerBytesOf(cluster)
    const secondsBefore = threadCpuSeconds(cluster.pids)
    await write(WRITES_PER_TURN)
    const ms = 1000 * (threadCpuSeconds(cluster.pids) - secondsBefore)
    const kilobytes = ((await peerBytesOf(cluster)) - bytesBefore) / 1000
    return { ms: ms / WRITES_PER_TURN, kilobytes: kilobytes / WRITES_PER_TURN }
  }
  async function costs(): Promise<string[]> {
    await until(() => started.size === READERS)
    await warmUntilSteady(async () => (await turn()).ms)
    return figuresOf(await inRounds(ROUNDS, turn), ['ms', 'kilobytes'])
  }
  try {
    const measured = costs()
    // A reader ends only by failing.
    await Promise.race([measured, ...readers])
    return await measured
  } finally {
    ended.abort()
  }
}
