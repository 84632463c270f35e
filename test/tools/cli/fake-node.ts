// A fake of a node's HTTP API, and a way to run the command line that records what it prints and returns.

import { createServer, type IncomingMessage } from 'node:http'
import { PassThrough, Writable } from 'node:stream'
import * as consumers from 'node:stream/consumers'
import { expect } from 'vitest'
import { PAGE_OF_LINES_TYPE } from '../../../src/support/export-record.ts'
import { run } from '../../../src/tools/cli/program.ts'
import { completeBody } from './complete-bodies.ts'

export interface Seen {
  readonly method: string
  readonly url: string
  readonly headers: IncomingMessage['headers']
  readonly body: Buffer
}

export interface Reply {
  readonly status: number
  readonly headers?: Readonly<Record<string, string>>
  readonly body?: string | Buffer | object
}

/** Leaves the request unanswered, as a paused node does. */
export const SILENCE: Reply = { status: 0 }

export interface FakeNode {
  readonly url: string
  readonly seen: readonly Seen[]
  close(): Promise<void>
}

/** Like a node, it adds a receipt to each successful answer on a key, and sends all required fields of its JSON. */
export function fakeNode(answer: (request: Seen, count: number) => Reply): Promise<FakeNode> {
  return httpServer((request, count) => {
    const given = answer(request, count)
    const { status, body } = given
    const isJson = status === 200 && typeof body === 'object' && !Buffer.isBuffer(body)
    const reply = isJson ? { ...given, body: completeBody(request.method, request.url, body) } : given
    const hasReceipt = reply.status < 400 && /^\/v1\/kv\/[^/]+\//.test(request.url)
    return hasReceipt
      ? { ...reply, headers: { 'quorate-receipt': 'guarantee="strict", ring=1', ...reply.headers } }
      : reply
  })
}

interface FakePage {
  readonly keys: readonly string[]
  readonly cursor?: string | null
  readonly more?: boolean
  readonly resyncing?: boolean
  readonly mayLackKeys?: boolean
}

/**
 * A page of a listing with `lines=true`, in a ring of one partition. `textOf` gives the value in a key's line. Without
 * it, the page leaves every key to be read.
 */
export function pageOfLines({ keys, ...fields }: FakePage, textOf?: (key: string) => string): Reply {
  const lines = textOf ? keys.map((key) => ({ key, text: textOf(key), contentType: 'text/plain' })) : []
  const unread = textOf ? [] : keys.map((key) => ({ key, after: 0 }))
  const counts = { partition: fields.more ? 0 : 1, partitions: 1, lines: lines.length, values: lines.length }
  const body = [{ ...fields, ...counts, unread }, ...lines].map((line) => `${JSON.stringify(line)}\n`).join('')
  return { status: 200, headers: { 'content-type': PAGE_OF_LINES_TYPE }, body }
}

/** A page of a listing, in the form that the request asks for. It has no values, so each key must be read. */
export function listing({ url }: Seen, page: FakePage): Reply {
  if (url.includes('lines=true')) return pageOfLines(page)
  const items = page.keys.map((key) => ({ key, siblings: [{}] }))
  return { status: 200, body: { ...page, items, cursor: page.more ? page.cursor : null } }
}

/** A one-node cluster behind a proxy that passes no batches. `answer` gets the requests on keys. */
export function fakeCluster(answer: (request: Seen) => Reply): Promise<FakeNode> {
  return fakeNode((request) => {
    const { url } = request
    if (url.startsWith('/v1/kv/')) return answer(request)
    if (url.startsWith('/v1/batch')) return problem(404, 'unknown-route')
    if (url.endsWith('/hints')) return { status: 200, body: { hintsPending: false } }
    const settings = { n: 1, r: 1, w: 1, conflict: 'siblings' }
    return { status: 200, body: { id: 'c', members: [{ name: 'a' }], preferenceList: ['a'], buckets: [], ...settings } }
  })
}

export async function httpServer(answer: (request: Seen, count: number) => Reply): Promise<FakeNode> {
  const seen: Seen[] = []
  const server = createServer((request, response) => {
    const chunks: Buffer[] = []
    request.on('data', (chunk: Buffer) => chunks.push(chunk))
    request.on('end', () => {
      const { method = '', url = '', headers } = request
      const one: Seen = { method, url, headers, body: Buffer.concat(chunks) }
      seen.push(one)
      const reply = answer(one, seen.length)
      if (reply === SILENCE) return
      const { status, headers: more = {}, body = '' } = reply
      const isData = typeof body === 'string' || Buffer.isBuffer(body)
      response.writeHead(status, isData ? more : { 'content-type': 'application/json', ...more })
      response.end(isData ? body : JSON.stringify(body))
    })
  })
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  const address = server.address()
  const port = address !== null && typeof address === 'object' ? address.port : 0
  return {
    url: `http://127.0.0.1:${port}`,
    seen,
    close: () =>
      new Promise((resolve) => {
        server.close(() => resolve())
        server.closeAllConnections()
      }),
  }
}

export interface Ran {
  readonly status: number
  readonly stdout: string
  readonly stderr: string
}

export interface RunOptions {
  readonly env?: Readonly<Record<string, string>>
  readonly stdin?: string
  /** Whether the input stays open after `stdin`. */
  readonly stdinStaysOpen?: boolean
  /** Whether all three streams are terminals. */
  readonly terminal?: boolean
  /** The width of those terminals. */
  readonly columns?: number
  /** Whether the reader of stdout has closed the pipe. */
  readonly stdoutIsClosed?: boolean
}

export async function runCli(
  argv: readonly string[],
  { env = {}, stdin = '', stdinStaysOpen = false, terminal = false, columns, stdoutIsClosed = false }: RunOptions = {},
): Promise<Ran> {
  const stream = (): PassThrough =>
    Object.assign(new PassThrough(), { isTTY: terminal, columns, getColorDepth: () => 1 })
  const output = { stdout: stream(), stderr: stream() }
  const input = stream()
  if (stdinStaysOpen) input.write(stdin)
  else input.end(stdin)
  const collected = { stdout: '', stderr: '' }
  output.stdout.on('data', (chunk: Buffer) => (collected.stdout += chunk.toString()))
  output.stderr.on('data', (chunk: Buffer) => (collected.stderr += chunk.toString()))
  const status = await run(argv, { env, stdin: input, ...output, ...(stdoutIsClosed && { stdout: closedPipe() }) })
  return { status, ...collected }
}

const QUESTION_END = '[y/N]'

/** Runs a command on a terminal, and answers its question with yes once `meanwhile` has run. */
export async function agreeAfter(meanwhile: () => unknown, argv: readonly string[]): Promise<Ran> {
  const ran = await agreeIfAsked(meanwhile, argv)
  expect(ran.stderr).toContain(QUESTION_END)
  return ran
}

/** Like `agreeAfter`, but the command may end without a question. */
export async function agreeIfAsked(meanwhile: () => unknown, argv: readonly string[]): Promise<Ran> {
  const terminal = () => Object.assign(new PassThrough(), { isTTY: true, getColorDepth: () => 1 })
  const io = { env: {}, stdin: terminal(), stdout: new PassThrough(), stderr: terminal() }
  const question = Promise.withResolvers<'asked'>()
  let stderr = ''
  io.stderr.on('data', (chunk: Buffer) => {
    stderr += chunk.toString()
    if (stderr.includes(QUESTION_END)) question.resolve('asked')
  })
  const stdout = consumers.text(io.stdout)
  const running = run(argv, io)
  if ((await Promise.race([question.promise, running])) === 'asked') await meanwhile()
  io.stdin.end('y\n')
  const status = await running
  io.stdout.end()
  return { status, stdout: await stdout, stderr }
}

function closedPipe(): Writable {
  const error = Object.assign(new Error('write EPIPE'), { code: 'EPIPE' })
  // A stream that has failed holds back later writes, whereas stdout fails each of them.
  const write = (_data: unknown, done: (error: Error) => void): boolean => {
    done(error)
    return false
  }
  return Object.assign(new Writable(), { write })
}

/** A matcher for a field of `Ran`. */
export function saying(text: string | RegExp): unknown {
  return typeof text === 'string' ? expect.stringContaining(text) : expect.stringMatching(text)
}

export function problem(status: number, code: string, more: object = {}): Reply {
  const body = { type: `urn:quorate:error:${code}`, title: code, status, detail: `about ${code}`, code, ...more }
  return { status, headers: { 'content-type': 'application/problem+json' }, body }
}
