// Replays the HTTP corpus and sends a few thousand new hostile requests to a real node.

import { execFile } from 'node:child_process'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect, it } from 'vitest'
import fc from 'fast-check'
import { judgeAnswers } from '../../scripts/fuzz/http/answers.ts'
import { WatchedNode } from '../../scripts/fuzz/http/node.ts'
import { askedOf, operationsOf } from '../../scripts/fuzz/http/operations.ts'
import { conversationsOf } from '../../scripts/fuzz/http/requests.ts'
import { fuzzHttp } from '../../scripts/fuzz/http/run.ts'
import { conversation } from '../../scripts/fuzz/http/conversation.ts'

const SEED = Number(process.env['QUORATE_FUZZ_SEED'] ?? Math.floor(Math.random() * 2 ** 31))

it(`a node survives fuzzed requests and answers them correctly, seed ${SEED}`, { timeout: 120_000 }, async () => {
  const lines: string[] = []
  const failures = await fuzzHttp({
    executions: 3000,
    seconds: 60,
    seed: SEED,
    printStatus: (line) => lines.push(line),
    keeps: false,
  })
  expect(failures, lines.join('\n')).toBe(0)
  // The generators must reach a range of successful and failing outcomes.
  for (const kind of ['grammar 200', 'grammar 201', 'grammar 204', 'mutated 400', 'grammar 404', 'grammar 405'])
    expect(lines.join('\n')).toContain(`${kind}: `)
})

// The only member cannot leave or be removed, a key or its bucket may not be what an operation needs, and a lease token
// cannot be made up. These problems therefore count as reaching the handler.
const PAST_VALIDATION = new Set([
  'quorum-at-risk',
  'not-found',
  'touch-unsupported',
  'update-unsupported',
  'bad-lease-token',
  'no-feed',
])

it(
  'generated requests get past validation for every operation in the OpenAPI document',
  { timeout: 120_000 },
  async () => {
    const node = await WatchedNode.start()
    try {
      // Reverse the order, so that a key is written before it is read.
      const operations = (await operationsOf(node.port)).toReversed()
      const undone: string[] = []
      for (const operation of operations) {
        // The seed is fixed because a few seeds generate no valid request for some operation.
        const conversations = fc.sample(conversationsOf(askedOf(operation)), { numRuns: 24, seed: 3 })
        const reported = await Promise.all(conversations.map(({ bytes }) => conversation(node.port, [bytes])))
        const received = Buffer.concat(reported.map((one) => one.received)).toString()
        const codes = new Set(received.match(/(?<="code":")[\w-]+/g))
        if (!/HTTP\/1\.1 [23]\d\d /.test(received) && codes.isDisjointFrom(PAST_VALIDATION))
          undone.push(`${operation.method} ${operation.path}: ${[...codes].join(', ')}`)
      }
      expect(operations.length).toBeGreaterThan(20)
      expect(undone).toEqual([])
    } finally {
      await node.end()
    }
  },
)

it('--replay reproduces a saved conversation', { timeout: 120_000 }, async () => {
  const folder = join(mkdtempSync(join(tmpdir(), 'quorate-')), 'http')
  mkdirSync(folder)
  const file = join(folder, 'talk--found.bin')
  writeFileSync(file, 'GET /deadly HTTP/1.1\r\nHost: x\r\n\r\n')
  const bug = encodeURIComponent(
    'import{subscribe}from"node:diagnostics_channel";' +
      'subscribe("http.server.request.start",({request})=>{if(request.url==="/deadly")process.exit(7)})',
  )
  const env = { ...process.env, NODE_OPTIONS: `--import data:text/javascript,${bug}` }
  try {
    const again = promisify(execFile)(process.execPath, ['scripts/fuzz/run.ts', '--replay', file], { env })
    await expect(again).rejects.toMatchObject({
      code: 1,
      stdout: expect.stringMatching(/FAILED http talk died\s+exit status 7/) as string,
    })
  } finally {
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
