// Text from users and nodes reaches a terminal escaped, in every command; programs that read a pipe get it unchanged.

import { PassThrough } from 'node:stream'
import * as fc from 'fast-check'
import { afterEach, expect, test } from 'vitest'
import { startProgress } from '../../../src/tools/cli/terminal/progress.ts'
import { encodeHeader } from '../../../src/clients/client/transport/http.ts'
import { escapeText, quoteIfNeeded } from '../../../src/tools/command/text.ts'
import { completeBody } from './complete-bodies.ts'
import { fakeNode, httpServer, problem, runCli, saying, type FakeNode, type Reply, type Seen } from './fake-node.ts'

const TEXT = 'A\u001b[31m\u001b]0;t\u0007\r\u009b\u007f\u202e\u2066\u2028\nforged'
const HEADER = encodeHeader('A\u009b\u202e')
const RAW = /[^\P{Cc}\n]|\p{Bidi_Control}|\u2028|\nforged/u
const NO_COLOR = { NO_COLOR: '1' }

let node: FakeNode | null = null
afterEach(async () => await node?.close())

const member = {
  name: TEXT,
  node: TEXT,
  zone: TEXT,
  status: TEXT,
  version: TEXT,
  error: TEXT,
  state: TEXT,
  n: 9,
  after: 1,
}
const everything = {
  ...{
    id: TEXT,
    name: TEXT,
    hash: TEXT,
    lastError: TEXT,
    cursor: TEXT,
    conflict: TEXT,
    [TEXT]: TEXT,
    n: 9,
    rounds: 1,
    partitions: 8,
  },
  ...{ keys: [TEXT], preferenceList: [TEXT], failed: [TEXT], away: [TEXT], quorumsAtRisk: 1, replicationFactors: [9] },
  ...{ members: [member], buckets: [member], targets: [member], peers: [member], replicas: [member] },
  cluster: { members: [member], change: { waitingFor: [TEXT] } },
  reports: [{ name: TEXT, vitals: { notReady: TEXT, hints: [member] }, progress: { open: 1 } }],
  ...{ change: { joining: [TEXT], waitingFor: [TEXT] }, siblings: [{ version: TEXT, contentType: TEXT, text: TEXT }] },
}

function success({ url }: Seen): Reply {
  const headers = { 'quorate-meta-a': HEADER, 'quorate-version': HEADER, 'quorate-explain': HEADER }
  if (url === '/v1/batch') return problem(404, 'unknown-route')
  if (url.includes('/siblings')) return { status: 300, headers, body: everything }
  return /^\/v1\/kv\/.+\//.test(url)
    ? { status: 200, headers, body: Buffer.from(TEXT.replace('\n', '')) }
    : { status: 200, body: everything }
}

const COMMANDS = [
  ...[
    ['get', 'b', TEXT],
    ['get', 'b', 'siblings'],
    ['put', 'b', TEXT, 'v', '--return'],
    ['delete', 'b', TEXT],
    ['keys', 'b'],
  ],
  ...[['bucket'], ['bucket', TEXT, 'n=9'], ['ring'], ['ring', 'b', TEXT], ['hints'], ['repair'], ['cluster']],
  ...[
    ['cluster', 'ok-to-stop'],
    ['cluster', 'plan', '--leave', TEXT],
    ['cluster', 'remove', TEXT],
    ['cluster', 'leave', `${TEXT}?`],
  ],
  ['import', '-', '--quiet', '--bucket', TEXT],
]

test.each([
  ['results', () => fakeNode(success)],
  ['errors of a node', () => fakeNode(() => problem(409, TEXT, { replicas: [{ node: TEXT, answer: TEXT }] }))],
  ['answers of another server', () => httpServer(() => ({ status: 500, body: TEXT }))],
])('%s reach a terminal escaped', async (_, start) => {
  node = await start()
  for (const words of COMMANDS.flatMap((command) => [command, [...command, '--json']])) {
    const options = { terminal: true, env: NO_COLOR, stdin: JSON.stringify({ key: TEXT }) }
    const { stdout, stderr } = await runCli([...words, '--url', node.url], options)
    expect(stdout + stderr, escapeText(words.join(' '))).not.toMatch(RAW)
    expect(stdout + stderr, escapeText(words.join(' '))).toContain('\\u202e')
  }
})

test('usage errors escape the words that they repeat', async () => {
  node = await fakeNode(success)
  for (const words of [
    ...[
      [TEXT],
      ['cluster', TEXT],
      ['get', `--${TEXT}`],
      ['hints', TEXT],
      ['hints', `--json=${TEXT}`],
      ['bucket', 'b', TEXT],
    ],
    ...['--w', '--ttl', '--meta', '--file', '--content-type'].map((flag) => ['put', 'b', 'k', flag, TEXT]),
    ...[
      ['hints', '--url', TEXT.replaceAll(/\s/g, '')],
      ['put', TEXT, TEXT],
      ['import', TEXT, '--bucket', 'b'],
    ],
    ...[
      ['cluster', 'plan', '--zone', TEXT],
      ['cluster', 'set', 'a', '--weight', TEXT],
      ['plan-capacity', '--items', TEXT],
    ],
  ]) {
    const { status, stderr } = await runCli(words, { terminal: true, env: { QUORATE_URL: node.url } })
    expect(status, stderr).toBe(2)
    expect(stderr).not.toMatch(RAW)
    expect(stderr).toContain('\\u202e')
  }
})

test('a progress bar escapes its text', async () => {
  const stderr = Object.assign(new PassThrough(), { isTTY: true, columns: 200 })
  let shown = ''
  stderr.on('data', (chunk: Buffer) => (shown += chunk.toString()))
  const progress = await startProgress({ env: {}, stdin: stderr, stdout: stderr, stderr }, false)
  progress.update(0.5, TEXT)
  await expect.poll(() => shown).toContain(escapeText(TEXT))
  progress.stop()
})

test('JSON on a terminal keeps its meaning', async () => {
  node = await fakeNode(success)
  const { stdout } = await runCli(['ring', '--json', '--url', node.url], { terminal: true })
  expect(JSON.parse(stdout)).toEqual({ ...completeBody('GET', '/v1/ring', everything), warnings: [] })
})

test('a pipe gets values unchanged; a terminal gets their lines, and no binary data', async () => {
  node = await fakeNode(({ url }) => ({
    status: 200,
    body: url.endsWith('binary') ? Buffer.from([0x9b, 0xff]) : 'a\tb\r\n\u001b',
  }))
  expect((await runCli(['get', 'b', 'k', '--url', node.url])).stdout).toBe('a\tb\r\n\u001b')
  expect((await runCli(['get', 'b', 'k', '--url', node.url], { terminal: true })).stdout).toBe('a\tb\r\n\\u001b\n')
  expect(await runCli(['get', 'b', 'binary', '--url', node.url], { terminal: true })).toMatchObject({
    stdout: '',
    stderr: saying('binary (2 bytes)'),
  })
})

test('a pipe gets keys unchanged, and none that would be read as two', async () => {
  node = await fakeNode(() => ({ status: 200, body: { keys: ['a\u001b', 'b\nc', '"d"'] } }))
  expect(await runCli(['keys', 'b', '--url', node.url])).toMatchObject({
    status: 1,
    stdout: '',
    stderr: saying('"b\\nc" contains the separator'),
  })
  expect((await runCli(['keys', 'b', '--null', '--url', node.url])).stdout).toBe('a\u001b\0b\nc\0"d"\0')
  expect((await runCli(['keys', 'b', '--url', node.url], { terminal: true })).stdout).toBe(
    '"a\\u001b"\n"b\\nc"\n"\\"d\\""\n',
  )
})

test('any key can be recovered from how it is shown, and ordinary text is left alone', async () => {
  await fc.assert(
    fc.property(
      fc.string({
        unit: fc.oneof(
          fc.constantFrom(...TEXT.split(''), '"', '\\'),
          fc.nat(0xffff).map((code) => String.fromCharCode(code)),
        ),
      }),
      (key) => {
        const shown = quoteIfNeeded(key)
        expect(shown).not.toMatch(RAW)
        expect(shown.startsWith('"') ? JSON.parse(shown) : shown).toBe(key)
      },
    ),
  )
  expect(quoteIfNeeded('Crème 日本 👩‍👧 שלום a\\b')).toBe('Crème 日本 👩‍👧 שלום a\\b')
})
