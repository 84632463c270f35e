// The world in which histories are played: one node, one archive and their clocks. It runs the application's writes and the
// real commands, and records in the model what each of them has done to the cluster.
//
// `Date` stands still, for the node too, except that each write and each request takes a millisecond.

import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import { gunzipSync } from 'node:zlib'
import { onTestFinished } from 'vitest'
import { createHttpServer } from '../../../../../src/server/http/server.ts'
import { SystemClock } from '../../../../../src/server/io/system-clock.ts'
import type { PageHead } from '../../../../../src/support/export-record.ts'
import { CommandError } from '../../../../../src/tools/command/exit-status.ts'
import { startNode, type TestNode } from '../../../../server/http/in-memory-node.ts'
import { send } from '../../../../system/integration/stored-values.ts'
import { agreeIfAsked, type Ran, runCli } from '../../../cli/fake-node.ts'
import { apply } from './application.ts'
import { effectOf, type Interceptor, interceptCalls } from './calls.ts'
import { Clock } from './clock.ts'
import {
  type ApplicationWrite,
  type Call,
  DAY_MS,
  type History,
  type Outage,
  SECOND_MS,
  type Stop,
} from './histories.ts'
import {
  type Author,
  type BucketState,
  differences,
  type Line,
  Model,
  type Moment,
  type Place,
  type Values,
  valuesIn,
  type Write,
} from './model.ts'
import { refusalOf } from './outages.ts'

export interface Run extends Ran {
  readonly author: Author
  readonly startedAtMs: number
  readonly endedAtMs: number
  readonly hasDied: boolean
}

export interface Disturbances {
  readonly stop?: Stop | undefined
  readonly meanwhile?: { readonly before: Call | 'answer'; readonly work: () => Promise<void> } | undefined
}

interface KnownOfWrite extends Pick<Write, 'readAtMs'> {
  readonly buckets?: readonly string[]
  readonly written?: Write['targets']
}

const APPLICATION: Author = {}
/** Syncs cost nothing there. */
const MEMORY_DIRECTORY = '/dev/shm'

export class World {
  readonly url: string
  readonly directory: string
  model: Model = new Model()
  /** What has happened in this history, for the report of a failure. */
  log: string[] = []
  readonly outages: Map<string, Outage['reads']> = new Map()
  readonly clock: Clock
  readonly #node: TestNode
  readonly #scratch: string
  #buckets: readonly string[] = []
  #interceptor: Interceptor | undefined

  /** The world ends with the test. */
  static async start(): Promise<World> {
    const clock = new Clock()
    const node = await startNode({ clock: new SystemClock(), partitions: 2 })
    const server = await createHttpServer({ node, host: '127.0.0.1', port: 0, logger: null })
    const scratch = mkdtempSync(join(existsSync(MEMORY_DIRECTORY) ? MEMORY_DIRECTORY : tmpdir(), 'quorate-model-'))
    const world = new World(clock, node, server.address, scratch)
    const interception = interceptCalls(world.directory, () => world.#interceptor)
    onTestFinished(async () => {
      interception[Symbol.dispose]()
      rmSync(scratch, { recursive: true })
      await server.close(0)
    })
    return world
  }

  private constructor(clock: Clock, node: TestNode, url: string, scratch: string) {
    this.clock = clock
    this.#node = node
    this.url = url
    this.#scratch = scratch
    this.directory = join(scratch, 'archive')
  }

  /** Removes what the last history has left, and creates the buckets of this one on a later day. */
  async begin({ buckets, beforeMidnightMs }: History): Promise<void> {
    rmSync(this.directory, { recursive: true, force: true })
    this.#node.asked.length = 0
    for (const name of this.model.state.keys()) await send('DELETE', `${this.url}/v1/buckets/${name}`)
    this.model = new Model()
    this.log = []
    this.#buckets = buckets.map(({ name }) => name)
    this.outages.clear()
    this.clock.skewMs = 0
    this.clock.nowMs = (Math.floor(Date.now() / DAY_MS) + 2) * DAY_MS - beforeMidnightMs
    for (const { name, settings } of buckets) await this.write({ type: 'create-bucket', bucket: name, settings })
  }

  pass(ms: number): void {
    this.clock.nowMs += ms
  }

  passToNextSecond(): void {
    this.pass(SECOND_MS - (Date.now() % SECOND_MS))
  }

  note(line: string): void {
    this.log.push(`${new Date().toISOString().slice('2030-'.length, -1)} ${line.replaceAll(`${this.#scratch}/`, '')}`)
  }

  async write(write: ApplicationWrite): Promise<void> {
    this.pass(1)
    const targets = await apply(this.url, this.model.state, write)
    if (targets.length > 0) {
      this.note(JSON.stringify(write))
      await this.#record(APPLICATION, { buckets: [write.bucket], written: targets })
    }
    this.pass(1)
  }

  get now(): Moment {
    return { startedAtMs: this.clock.nowMs, skewMs: this.clock.skewMs }
  }

  unreadable(): string[] {
    return [...this.outages].flatMap(([bucket, reads]) => (reads === 'all' ? bucket : []))
  }

  /** Runs `quorate history` on the archive. */
  history(...words: string[]): Promise<Ran> {
    return this.clock.asCommand(() => runCli(['history', this.directory, ...words]))
  }

  /** Runs a command on a terminal, and agrees if it asks. */
  async run(words: readonly string[], { stop, meanwhile }: Disturbances = {}): Promise<Run> {
    const author: Author = {}
    const counts: Record<Call['kind'], number> = { request: 0, post: 0, write: 0, directory: 0 }
    const snapshots: string[] = []
    let hasDied = false
    let readAtMs: number | undefined
    const isNow = (call: Call | 'answer' | undefined, kinds: readonly Call['kind'][]): boolean =>
      typeof call === 'object' && kinds.includes(call.kind) && counts[call.kind] === call.count
    const work = async (): Promise<void> => meanwhile && this.clock.withTrueTime(meanwhile.work)
    const step = async <Result>(kinds: readonly Call['kind'][], effect: () => Promise<Result>): Promise<Result> => {
      for (const kind of kinds) counts[kind]++
      if (!hasDied && isNow(meanwhile?.before, kinds)) await work()
      const dies = isNow(stop, kinds)
      const result = hasDied || (dies && !stop?.isApplied) ? undefined : await this.clock.withTrueTime(effect)
      hasDied ||= dies
      if (hasDied) throw new CommandError('the process has died')
      return result as Result
    }
    // Requests take turns, so that each change of the cluster has one author.
    let turn: Promise<unknown> = Promise.resolve()
    const interceptor: Interceptor = {
      files: [],
      changeDirectory: (change) => step(['directory'], change),
      request: (request, sendRequest) => {
        const { method, path } = request
        const kinds: Call['kind'][] = method === 'GET' ? ['request'] : ['request', 'post']
        if (effectOf(request) === 'writes') kinds.push('write')
        const effect = async () => {
          this.pass(1)
          const reply = refusalOf(this.outages, request) ?? (await sendRequest())
          if (method === 'POST' && path.split('?')[0] === '/v1/snapshots' && reply.ok && reply.status < 300)
            snapshots.push((JSON.parse(reply.body.toString()) as { id: string }).id)
          if (effectOf(request) === 'reads-keys') readAtMs = Date.now()
          if (words[0] === 'undo' && kinds.includes('write')) await this.#record(author, { readAtMs })
          return reply
        }
        const reply = turn.then(() => step(kinds, effect))
        turn = reply.catch(() => {})
        return reply
      },
    }

    this.note(`$ quorate ${words.join(' ')}`)
    this.pass(1)
    const startedAtMs = Date.now()
    const outer = this.#interceptor
    this.#interceptor = interceptor
    const onQuestion = async (): Promise<void> => (meanwhile?.before === 'answer' ? work() : undefined)
    // Retries take real time, in which no outage ends.
    const mayMeetOutage = words[0] === 'archive' || this.outages.size > 0
    const argv = [...words, '--url', this.url, ...(mayMeetOutage ? ['--retry-for', '0'] : [])]
    const ran = await this.clock
      .asCommand(() => agreeIfAsked(onQuestion, argv))
      .finally(async () => {
        await turn
        this.#interceptor = outer
      })
    this.pass(1)
    if (words[0] !== 'archive') await this.#record(author)
    for (const file of hasDied ? interceptor.files : []) await file.close()
    // The node would end the snapshots of a dead process after a minute of real time.
    for (const id of hasDied ? snapshots : []) await fetch(`${this.url}/v1/snapshots/${id}`, { method: 'DELETE' })
    for (const file of words[0] === 'undo' ? this.files() : [])
      if (file.includes('undo-')) this.model.otherFiles.getOrInsert(file, { startedAtMs, skewMs: this.clock.skewMs })
    this.pass(1)
    const output = words[0] !== 'undo' && ran.status === 0 ? '' : `${ran.stdout} ${ran.stderr}`
    this.note(
      hasDied ? `  died at ${JSON.stringify(stop)}` : `  status ${ran.status} ${output.replaceAll(/\s+/g, ' ')}`,
    )
    return { ...ran, author, startedAtMs, endedAtMs: Date.now(), hasDied }
  }

  /** Deletes the buckets that a command has created beside those of the history. */
  async deleteOtherBuckets(): Promise<void> {
    for (const { name } of this.#node.listBuckets())
      if (!this.#buckets.includes(name)) await send('DELETE', `${this.url}/v1/buckets/${name}`)
  }

  /** Returns the path of a file with these keys. */
  listOf(keys: readonly string[]): string {
    const path = join(this.#scratch, 'keys.txt')
    writeFileSync(path, keys.map((key) => `${key}\n`).join(''))
    return path
  }

  /** The names in the archive, apart from those of its lock and its requests. */
  files(): string[] {
    return existsSync(this.directory) ? readdirSync(this.directory).filter((name) => !name.startsWith('.')) : []
  }

  savedFiles(): string[] {
    return this.files().filter((name) => /^before-undo-.*\.backup$/.test(name))
  }

  savedValues(files: readonly string[], { bucket, key }: Place): Values {
    return files.flatMap((file) => {
      let current = ''
      return linesOf(gunzipSync(readFileSync(join(this.directory, file))).toString()).flatMap((line) => {
        current = (line as { bucket?: string }).bucket ?? current
        return current === bucket && (line as Line).key === key ? valuesIn(line as Line) : []
      })
    })
  }

  /** Reads the buckets, and adds a write to the model if it has targets or has changed something. */
  async #record(author: Author, known: KnownOfWrite = {}): Promise<void> {
    const { buckets = this.#buckets, written = [], readAtMs } = known
    const before = this.model.state
    const after = new Map(before)
    for (const name of buckets) {
      const bucket = await this.#readBucket(name)
      if (bucket.isConfigured || bucket.keys.size > 0) after.set(name, bucket)
      else after.delete(name)
    }
    const atMs = Date.now()
    const changed = differences(before, after, atMs)
    const hasOtherSettings = buckets.some(
      (name) => !isDeepStrictEqual(before.get(name)?.settings, after.get(name)?.settings),
    )
    const targets = [...written, ...changed]
    if (targets.length > 0 || hasOtherSettings)
      this.model.writes.push({ author, atMs, before, after, targets, readAtMs })
  }

  async #readBucket(name: string): Promise<BucketState> {
    const { configured, settings } = this.#node.getBucket(name)
    const keys = new Map<string, Values>()
    for (let query: string | null = ''; query !== null;) {
      const page = await send('GET', `${this.url}/v1/kv/${name}?lines=true${query}`)
      const [head, ...lines] = linesOf(page) as [PageHead, ...Line[]]
      // A large transaction may still be releasing its keys, which a read waits for.
      for (const { key } of head.unread) await send('GET', `${this.url}/v1/kv/${name}/${encodeURIComponent(key)}`)
      if (head.unread.length > 0) continue
      for (const line of lines) keys.set(line.key, valuesIn(line))
      query = head.more ? `&cursor=${encodeURIComponent(head.cursor ?? '')}` : null
    }
    return { isConfigured: configured, settings: { ...settings }, keys }
  }
}

function linesOf(text: string): unknown[] {
  return text
    .split('\n')
    .filter(Boolean)
    .map((line) => JSON.parse(line) as unknown)
}
