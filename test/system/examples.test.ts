// Each example starts with the command in its README and does what it says. In the shared cluster, one of three nodes
// is dead before any bucket exists.

import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { resolve } from 'node:path'
import { promisify } from 'node:util'
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest'
import { SLOW_FAILURE_DETECTION } from '../../scripts/harness/cluster.ts'
import { WITHOUT_SETTINGS } from '../../scripts/harness/node-process.ts'
import { until } from '../../scripts/harness/waiting.ts'
import { startCluster, type TestCluster } from '../../src/tools/testing/index.ts'
import { IS_RELEASE } from '../suites.ts'
import { withSteadyLeaseOwners } from './integration/stalls.ts'

const options = {
  cwd: resolve(import.meta.dirname, '../..'),
  env: { ...WITHOUT_SETTINGS, PORT: '0', FORCE_COLOR: '0' },
}

let cluster: TestCluster
beforeAll(async () => {
  cluster = await startCluster({ args: ['--partitions', '16', ...SLOW_FAILURE_DETECTION] })
  await cluster.kill(2)
})
afterAll(() => cluster.stop())

/** Starts a server example, by default on the shared cluster, and returns its URL. */
async function serve(example: string, env: object = {}): Promise<string> {
  const npm = spawn('npm', ['run', '-s', 'example', example], {
    ...options,
    env: { ...options.env, QUORATE_URL: cluster.urls[0], ...env },
    detached: true,
  })
  const closed = once(npm, 'close')
  onTestFinished(async () => {
    // Like Ctrl-C, this signals the whole process group.
    if (npm.exitCode === null && npm.pid !== undefined) process.kill(-npm.pid, 'SIGINT')
    await closed
  })
  let output = ''
  for (const stream of [npm.stdout, npm.stderr]) stream.on('data', (chunk: Buffer) => (output += chunk.toString()))
  const url = (): string | undefined => /Listening on (\S+)\. /.exec(output)?.[1]
  await until(
    () => `it listens: ${output}`,
    () => url() !== undefined || npm.exitCode !== null,
  )
  expect(npm.exitCode, output).toBeNull()
  return url() ?? ''
}

it('gives an address to one account, and overdraws no balance', async () => {
  const env = { ...options.env, QUORATE_URL: cluster.urls[0] }
  const { stdout } = await promisify(execFile)('npm', ['run', '-s', 'example', 'accounts'], { ...options, env })
  expect(stdout).toMatch(/address, 1 succeeded\.\n.*100, 3 succeeded\.\nThe balances are 10 and 190\./)
})

if (IS_RELEASE)
  it('keeps what was added to and removed from a cart on both sides of a partition', async () => {
    const { stdout } = await promisify(execFile)('npm', ['run', '-s', 'example', 'cart'], options)
    expect(stdout.match(/\{.*\}/g)).toEqual([
      '{ bread: 1, milk: 2 }',
      '{ bread: 1, eggs: 12, tea: 1 }',
      '{ bread: 1, eggs: 12, milk: 2 }',
    ])
  })

if (IS_RELEASE)
  it('brings each change of the configuration to three processes, also with a node down', async () => {
    const { stdout } = await promisify(execFile)('npm', ['run', '-s', 'example', 'live-config'], options)
    expect(stdout.match(/(?<=log at: ).*/g)).toEqual(['warn, warn, warn', 'info, info, info', 'debug, debug, debug'])
  })

if (IS_RELEASE)
  it.for([
    ['accounts', 'The balances are 10 and 190.'],
    ['cart', '{ bread: 1, eggs: 12, milk: 2 }'],
    ['live-config', 'debug, debug, debug'],
  ])('runs the %s example twice on the shared cluster, with the same output', async ([example, result]) => {
    const env = { ...options.env, QUORATE_URL: cluster.urls[0] }
    const run = () => promisify(execFile)('npm', ['run', '-s', 'example', example], { ...options, env })
    const first = await run()
    expect(first.stdout).toContain(result)
    expect(await run()).toEqual({ stdout: first.stdout, stderr: '' })
  })

it.for([
  ...(IS_RELEASE ? [['a cluster that it starts itself', { QUORATE_URL: undefined }] as const] : []),
  ['the shared cluster', {}],
] as const)('logs in, counts visits and logs out, on %s', async ([, env]) => {
  const url = await serve('login', env)
  expect((await fetch(url)).status).toBe(401)
  const login = await fetch(`${url}/login`, { method: 'POST', body: new URLSearchParams({ user: 'alice' }) })
  expect(await login.json()).toEqual({ user: 'alice' })
  const headers = { cookie: login.headers.getSetCookie()[0]?.split(';')[0] ?? '' }
  for (const visits of [1, 2]) expect(await (await fetch(url, { headers })).json()).toEqual({ user: 'alice', visits })
  expect(await (await fetch(`${url}/logout`, { method: 'POST', headers })).json()).toEqual({ user: null })
  expect((await fetch(url, { headers })).status).toBe(401)
})

it('logs one user out everywhere, and lets that user log in again', async () => {
  const url = await serve('login')
  const logIn = async (user: string): Promise<{ cookie: string }> => {
    const response = await fetch(`${url}/login`, { method: 'POST', body: new URLSearchParams({ user }) })
    expect(await response.json()).toEqual({ user })
    return { cookie: response.headers.getSetCookie()[0]?.split(';')[0] ?? '' }
  }
  const logOut = async (headers: { cookie: string }): Promise<number> =>
    (await fetch(`${url}/logout-everywhere`, { method: 'POST', headers })).status
  const [phone, laptop, stolen, other] = await Promise.all([logIn('ann'), logIn('ann'), logIn('ann'), logIn('bob')])
  expect(await logOut(phone)).toBe(200)
  const again = await logIn('ann')
  expect(await logOut(stolen)).toBe(401)
  const visits = await Promise.all([phone, laptop, other, again].map((headers) => fetch(url, { headers })))
  expect(visits.map(({ status }) => status)).toEqual([401, 401, 200, 200])
})

it('shortens a URL and redirects to it', async () => {
  const url = await serve('shortener')
  const shorten = (target: string): Promise<Response> =>
    fetch(url, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify({ url: target }),
    })
  const { link } = (await (await shorten('https://example.com/long')).json()) as { link: string }
  const redirect = await fetch(link, { redirect: 'manual' })
  expect([redirect.status, redirect.headers.get('location')]).toEqual([302, 'https://example.com/long'])
  for (const path of ['/', '/AAAAAAAAAAAA']) expect((await fetch(url + path)).status).toBe(404)
  expect((await shorten('not a URL')).status).toBe(400)
})

it('asks the slow service once for many requests, and again after a change', async () => {
  const url = await serve('cache')
  const get = async (product: string): Promise<unknown> => (await fetch(`${url}/prices/${product}`)).json()
  await withSteadyLeaseOwners(cluster, async () => {
    for (const body of await Promise.all(Array.from({ length: 20 }, () => get('tea'))))
      expect(body).toEqual({ price: 3, queries: 1 })
    expect([await get('cake'), await get('cake')]).toEqual([{ queries: 2 }, { queries: 2 }])
    expect((await fetch(`${url}/prices/tea/4`, { method: 'PUT' })).status).toBe(204)
    await expect.poll(() => get('tea')).toEqual({ price: 4, queries: 3 })
    const nextRun = await serve('cache')
    expect(await (await fetch(`${nextRun}/prices/tea`)).json()).toEqual({ price: 3, queries: 1 })
  })
})

it('lets exactly five of many concurrent requests through', async () => {
  const url = await serve('rate-limit', { WINDOW_SECONDS: '3600' })
  const responses = await Promise.all(Array.from({ length: 20 }, () => fetch(url)))
  const headersOf = (status: number, name: string): number[] =>
    responses.filter((one) => one.status === status).map(({ headers }) => Number(headers.get(name)))
  expect(headersOf(200, 'ratelimit-remaining').toSorted((a, b) => a - b)).toEqual([0, 1, 2, 3, 4])
  expect(headersOf(429, 'retry-after').filter((seconds) => seconds > 3000)).toHaveLength(15)
})
