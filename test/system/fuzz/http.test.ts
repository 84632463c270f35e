// Replays the HTTP corpus and sends a thousand new hostile requests to a real node.

import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { connect } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it, onTestFinished, vi } from 'vitest'
import * as fc from 'fast-check'
import { testSeed } from '../../../scripts/ci/seed.ts'
import { judgeAnswers } from '../../../scripts/fuzz/http/answers.ts'
import { WatchedNode } from '../../../scripts/fuzz/http/node.ts'
import { askedOf, operationsOf } from '../../../scripts/fuzz/http/operations.ts'
import { conversationsOf } from '../../../scripts/fuzz/http/requests.ts'
import { fuzzHttp } from '../../../scripts/fuzz/http/run.ts'
import { conversation } from '../../../scripts/fuzz/http/conversation.ts'
import { runScript } from '../../simulator/run-script.ts'
import { IS_RELEASE } from '../../suites.ts'

const SEED = testSeed()

if (IS_RELEASE)
  it(`a node survives fuzzed requests and answers them correctly, seed ${SEED}`, async () => {
    const lines: string[] = []
    const failures = await fuzzHttp({
      executions: 1000,
      seconds: Infinity,
      cpuMsMax: Infinity,
      seed: SEED,
      printStatus: (line) => lines.push(line),
      keeps: false,
    })
    expect(failures, lines.join('\n')).toBe(0)
    // The generators must reach a range of successful and failing outcomes.
    for (const kind of ['grammar 200', 'grammar 201', 'grammar 204', 'mutated 400', 'grammar 404', 'grammar 405'])
      expect(lines.join('\n')).toContain(`${kind}: `)
  })

// The only member cannot leave, be removed or lose a copy, a key or its bucket may not be what an operation needs, and
// a lease token or a snapshot's id cannot be made up. These problems therefore count as reaching the handler.
const PAST_VALIDATION = new Set([
  'quorum-at-risk',
  'cannot-lose-copy',
  'not-found',
  'touch-unsupported',
  'increment-unsupported',
  'update-unsupported',
  'wrong-bucket-mode',
  'bad-lease-token',
  'bad-snapshot',
  'no-feed',
  'no-replacement',
])

it('generated requests get past validation for every operation in the OpenAPI document', async () => {
  const node = await WatchedNode.start()
  try {
    // Reverse the order, so that a key is written before it is read.
    const operations = (await operationsOf(node.port)).toReversed()
    const undone: string[] = []
    for (const operation of operations) {
      const conversations = conversationsOf(askedOf(operation))
      const codes = new Set<string>()
      let isPast = false
      for (let seed = 0; seed < 500 && !isPast; seed++) {
        const sample = await fc.sample(conversations, { numRuns: 1, seed, plugins: [fc.unbiased()] })
        const pieces = sample.map(({ bytes }) => bytes)
        const received = (await conversation(node.port, pieces)).received.toString()
        for (const code of received.match(/(?<="code":")[\w-]+/g) ?? []) codes.add(code)
        isPast = /HTTP\/1\.1 [23]\d\d /.test(received) || !codes.isDisjointFrom(PAST_VALIDATION)
      }
      if (!isPast) undone.push(`${operation.method} ${operation.path}: ${[...codes].join(', ')}`)
    }
    expect(operations.length).toBeGreaterThan(20)
    expect(undone).toEqual([])
  } finally {
    await node.end()
  }
})

it('connections of clients count as descriptors, and those in the pool of the relay do not', async () => {
  const node = await WatchedNode.start()
  onTestFinished(() => node.end())
  const descriptors = async (): Promise<number> => (await node.watched())?.descriptors ?? NaN
  const before = await descriptors()
  const body = JSON.stringify({ method: 'GET', bucket: 'b', key: 'k' })
  const head = 'POST /v1/dev/relay/node-0 HTTP/1.1\r\nHost: x\r\nContent-Type: application/json'
  const request = Buffer.from(`${head}\r\nContent-Length: ${body.length}\r\n\r\n${body}`)
  const answers = await Promise.all(Array.from({ length: 4 }, () => conversation(node.port, [request])))
  for (const { received } of answers) expect(received.toString()).toMatch(/^HTTP\/1.1 200/)
  await expect.poll(descriptors).toBeLessThanOrEqual(before)

  const open = Array.from({ length: 8 }, () => connect(node.port, '127.0.0.1'))
  onTestFinished(() => open.forEach((socket) => socket.destroy()))
  await expect.poll(descriptors).toBeGreaterThan(before + 2)
})

it('--replay reproduces a saved conversation', async () => {
  const folder = join(mkdtempSync(join(tmpdir(), 'quorate-')), 'http')
  mkdirSync(folder)
  const file = join(folder, 'talk--found.bin')
  writeFileSync(file, 'GET /deadly HTTP/1.1\r\nHost: x\r\n\r\n')
  const bug = encodeURIComponent(
    'import{subscribe}from"node:diagnostics_channel";' +
      'subscribe("http.server.request.start",({request})=>{if(request.url==="/deadly")process.exit(7)})',
  )
  vi.stubEnv('NODE_OPTIONS', `--import data:text/javascript,${bug}`)
  try {
    expect(await runScript('scripts/fuzz/run.ts', '--replay', file)).toMatchObject({
      status: 1,
      stdout: expect.stringMatching(/FAILED http talk died\s+exit status 7/) as string,
    })
  } finally {
    vi.unstubAllEnvs()
    rmSync(folder, { recursive: true })
  }
})

const answer = (status: string, headers: string, body: string): Buffer =>
  Buffer.from(`HTTP/1.1 ${status}\r\n${headers}Content-Length: ${body.length}\r\n\r\n${body}`)
const PROBLEM = 'Content-Type: application/problem+json\r\n'
const MALFORMED = JSON.stringify({
  type: 'urn:quorate:error:bad-request',
  title: 'The request is malformed',
  status: 400,
  detail: 'so',
  code: 'bad-request',
})

it('responses that break the contract are detected', () => {
  const good = Buffer.concat([answer('200 OK', '', 'value'), answer('400 Bad Request', PROBLEM, MALFORMED)])
  expect(judgeAnswers(good, ['GET', 'PUT'])).toEqual({ statuses: [200, 400], ends: false, wrong: null })
  for (const [wrong, bytes] of [
    ['status 500', answer('500 Internal Server Error', PROBLEM, MALFORMED)],
    ['of type text/plain', answer('400 Bad Request', 'Content-Type: text/plain\r\n', MALFORMED)],
    ['not JSON', answer('400 Bad Request', PROBLEM, '{')],
    ['with the problem', answer('404 Not Found', PROBLEM, MALFORMED)],
    ['405 without Allow', answer('405 Method Not Allowed', PROBLEM, MALFORMED)],
    ['the body is cut off', good.subarray(0, -1)],
    ['unterminated head', good.subarray(0, 20)],
    ['no status line', Buffer.from('hello\r\n\r\n')],
    ['status 202', answer('202 Accepted', '', '')],
  ] as const)
    expect(judgeAnswers(bytes, null).wrong, wrong).toContain(wrong)
})
