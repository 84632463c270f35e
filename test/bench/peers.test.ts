// The peers benchmark runs, reports a missing peer, and never counts a wrong reply as an operation.

import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { type AddressInfo, createServer } from 'node:net'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect, onTestFinished, test } from 'vitest'
import type { Session } from '../../scripts/bench/parts/session.ts'
import { httpCaller } from '../../scripts/bench/peers/http.ts'
import { respCaller } from '../../scripts/bench/peers/resp.ts'
import { type Row, ROWS } from '../../scripts/bench/peers/rows.ts'
import { type Result, tablesOf } from '../../scripts/bench/peers/tables.ts'

const ITEM = { key: 'k', value: Buffer.from('v') }

const session: Session = {
  onEnd: (stop) => onTestFinished(async () => void (await stop())),
  folder: () => expect.unreachable(),
}

/** Runs the benchmark with an empty PATH, so that etcd is missing. */
function peers(args: string): Promise<{ stdout: string }> {
  const script = join(import.meta.dirname, '../../scripts/bench/peers.ts')
  return promisify(execFile)(process.execPath, [script, ...args.split(' ')], {
    env: { ...process.env, PATH: '' },
    timeout: 170_000,
  })
}

/** Starts a server that gives this reply to every request, and returns its port. */
async function answering(reply: string): Promise<number> {
  const server = createServer((socket) => socket.on('data', () => socket.write(reply)).on('error', () => {}))
  onTestFinished(() => void server.close())
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return (server.address() as AddressInfo).port
}

test('a run prints a row of figures for each store, and says how to get a missing one', async () => {
  const { stdout } = await peers('--only resp,fastify,etcd --seconds 1 --rounds 1 --warm-up 10 --callers 3')
  expect(stdout).toMatch(/^\| Quorate, RESP × 16, `lww` \| [\d,]+ \| [\d,]+ \|.*the last write wins \|$/m)
  expect(stdout).toMatch(/^\| Bare fastify \| [\d,]+ \| [\d,]+ \|.*\| 1\.00, 1\.00 \|/m)
  expect(stdout).toMatch(/^\| etcd, gRPC [| ]+Not installed: .*etcd-server/m)
}, 180_000)

test.each(['--only memcached', '--against /no/such/checkout'])('%s is a usage error', async (args) => {
  const stderr: unknown = expect.stringContaining(`(got "${args.split(' ')[1]}")`)
  await expect(peers(args)).rejects.toMatchObject({ code: 2, stderr })
})

test.each([
  ['get', '$1\r\nv\r\n', true],
  ['get', '$1\r\nw\r\n', false],
  ['get', '$-1\r\n', false],
  ['put', '+OK\r\n:1\r\n', true],
  ['put', '+OK\r\n:0\r\n', false],
  ['put', '-TRYAGAIN no quorum\r\n:1\r\n', false],
] as const)('a RESP %s that gets %j counts: %s', async (operation, reply, counts) => {
  const call = respCaller(session, await answering(reply), { waits: true })(operation, [ITEM])
  const outcome = await call().then(() => 'counted', String)
  expect(outcome).toMatch(counts ? /^counted$/ : /wrong reply/)
})

test.each([
  [200, 'strict', 'v', true],
  [200, 'strict', 'w', false],
  [200, 'sloppy', 'v', false],
  [404, 'strict', 'v', false],
])('an HTTP GET that gets %i, a %s receipt and %j counts: %s', async (status, guarantee, body, counts) => {
  const head = `HTTP/1.1 ${status} \r\nquorate-receipt: guarantee="${guarantee}"\r\ncontent-length: 1`
  const caller = httpCaller(session, await answering(`${head}\r\n\r\n${body}`), {
    guarantee: 'strict',
    context: 'none',
  })
  const outcome = await caller('get', [ITEM])().then(() => 'counted', String)
  expect(outcome).toMatch(counts ? /^counted$/ : /wrong (value|response)/)
})

test('a ratio is the median of the ratios within each round', () => {
  const resultOf = (name: string, get: number[], put: number[]): Result => {
    const rates = (all: number[]) => all.map((perCpuSecond) => ({ perCpuSecond, perSecond: 1 }))
    return { row: ROWS.find((row) => row.name === name) as Row, rounds: { get: rates(get), put: rates(put) } }
  }
  const tables = tablesOf([resultOf('resp', [30, 40, 90], [5, 5, 5]), resultOf('fastify', [10, 40, 30], [10, 10, 10])])
  expect(tables).toContain('| 40 | 5 | 1, 1 | 3.00, 0.50 |')
  expect(tables).toContain('| Ratio 2, met | Ratio 0.8, missed |')
})
