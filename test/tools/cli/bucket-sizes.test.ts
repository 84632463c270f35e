// The sizes of buckets, in `quorate bucket` and over HTTP.

import { expect, onTestFinished, test } from 'vitest'
import { createHttpServer } from '../../../src/server/http/server.ts'
import { AccessControl } from '../../../src/server/service/access-control.ts'
import { startCluster } from '../../server/http/in-memory-node.ts'
import { fakeNode, problem, runCli, saying } from './fake-node.ts'

async function tenants() {
  const nodes = await startCluster()
  const access = new AccessControl((token) => token)
  access.setTokens([
    { name: 'ops', hash: 'ops', scopes: ['admin'] },
    { name: 'acme', hash: 'acme', scopes: ['read:acme'] },
  ])
  const http = await createHttpServer({ node: nodes[0], host: '127.0.0.1', port: 0, logger: null, access })
  onTestFinished(() => http.close(0))
  const cli = (words: string, token = 'ops', stdin = '') =>
    runCli([...words.split(' '), '--url', http.address, '--token', token], { stdin })
  await cli('bucket acme mode=lww quotaBytes=1MiB')
  await cli('bucket globex mode=lww')
  for (const key of ['a', 'b']) await cli(`put acme ${key} ${'x'.repeat(5120)} --w all`)
  const get = (path: string) => fetch(`${http.address}/v1/${path}`, { headers: { authorization: 'Bearer ops' } })
  return { nodes, cli, get }
}

test('the command shows keys, bytes and quota of the buckets that the token may read, also with a member down', async () => {
  const { nodes, cli } = await tenants()
  const row = /^acme +2 +10\.\d KiB +1\.0 MiB +/m
  const { stdout } = await cli('bucket')
  for (const line of [/^bucket +keys +bytes +quota +/, row, /^globex +0 +0 B +- +/m]) expect(stdout).toMatch(line)
  expect((await cli('bucket acme')).stdout).toMatch(/^quotaBytes +1048576\n[^]*^keys +2\nbytes +10\.\d KiB$/m)
  await nodes[2].lifecycle.stop()
  const limited = await cli('bucket', 'acme')
  expect(limited).toEqual({ status: 0, stdout: saying(row), stderr: saying('without these members: node-2') })
  expect(limited.stdout).not.toContain('globex')
})

test('with --json, the sizes stay out of what can be sent back as settings', async () => {
  const { cli, get } = await tenants()
  const { stdout } = await cli('bucket --json')
  const bytes = expect.closeTo(10_240, -3) as unknown
  expect(JSON.parse(stdout)).toEqual({
    ...((await (await get('buckets')).json()) as object),
    sizes: [
      { name: 'acme', keys: 2, bytes, heldBytes: bytes, deletedBytes: 0, ceilingBytes: 3 << 20, unreported: [] },
      { name: 'globex', keys: 0, bytes: 0, unreported: [] },
    ],
    warnings: [],
  })
  expect(await cli('bucket --apply -', 'ops', stdout)).toMatchObject({ status: 0, stdout: '' })
  expect(JSON.parse((await cli('bucket acme --json')).stdout)).toEqual(await (await get('buckets/acme')).json())
})

test('each of many buckets gets its own size, and one that has none is still listed', async () => {
  const buckets = Array.from({ length: 40 }, (_, at) => ({ name: String(at), settings: { n: 3 } }))
  const node = await fakeNode(({ url }) => {
    const keys = Number(url.split('/')[3])
    if (keys === 7) return problem(503, 'not-ready')
    return { status: 200, body: url === '/v1/buckets' ? { buckets } : { keys, bytes: 0, unreported: [] } }
  })
  onTestFinished(() => node.close())
  const sizes = buckets.map(({ name }, at) => ({ name, keys: at === 7 ? null : at }))
  expect(JSON.parse((await runCli(['bucket', '--json', '--url', node.url])).stdout)).toMatchObject({ sizes })
})

test('a total is not given for a request that selects a part of it', async () => {
  const { cli, get } = await tenants()
  const selections = ['prefix=a', 'Key_Prefix=a', 'start=a', 'end=b'].map((query) => `buckets/acme/size?${query}`)
  for (const path of [...selections, 'stats?bucket=acme', 'hints?bucket=acme'])
    expect(await (await get(path)).json(), path).toMatchObject({ code: 'bad-query', detail: saying('GET /v1/') })
  for (const query of ['prefix=', '_=1', 'r=1'])
    expect(await (await get(`buckets/acme/size?${query}`)).json()).toMatchObject({ keys: 2 })
  expect((await cli('keys acme --prefix a')).stderr).toBe('1 key\n')
})
