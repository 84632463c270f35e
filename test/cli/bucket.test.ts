// `quorate bucket --delete`, `--clear` and `--all`.

import { afterEach, expect, test } from 'vitest'
import { type FakeNode, fakeNode, runCli } from './fake-node.ts'

let node: FakeNode | undefined

afterEach(() => node?.close())

test('a bucket is deleted only after a question on a terminal', async () => {
  for (const [flags, terminal, stdin, expected] of [
    [[], true, 'y\n', { status: 0, asked: true, deleted: true }],
    [[], true, '\n', { status: 1, asked: true, deleted: false }],
    [['--yes'], true, '', { status: 0, asked: false, deleted: true }],
    [[], false, '', { status: 0, asked: false, deleted: true }],
    [['n=2'], false, '', { status: 2, asked: false, deleted: false }],
    [['--preset', 'cache'], false, '', { status: 2, asked: false, deleted: false }],
  ] as const) {
    await node?.close()
    node = await fakeNode(() => ({ status: 204 }))
    const words = ['bucket', 'a/b', '--delete', ...flags, '--url', node.url]
    const { status, stderr } = await runCli(words, { terminal, stdin })
    const deleted = node.seen.some(({ method, url }) => method === 'DELETE' && url === '/v1/buckets/a%2Fb')
    expect({ status, asked: stderr.includes('[y/N]'), deleted }, flags.join(' ')).toEqual(expected)
  }
  expect((await runCli(['bucket', '--delete'])).status).toBe(2)
})

test('--clear drops the keys after the same question, and does not go with --delete', async () => {
  node = await fakeNode(() => ({ status: 204 }))
  const words = ['bucket', 'a/b', '--clear', '--url', node.url]
  expect((await runCli(words, { terminal: true, stdin: '\n' })).status).toBe(1)
  for (const more of ['--delete', 'n=2']) expect((await runCli([...words, more])).status).toBe(2)
  expect(node.seen).toEqual([])
  expect(JSON.parse((await runCli([...words, '--json'])).stdout)).toEqual({ bucket: 'a/b', cleared: true })
  expect(node.seen).toMatchObject([{ method: 'POST', url: '/v1/buckets/a%2Fb/clear' }])
})

test('--all asks for the unconfigured buckets too', async () => {
  node = await fakeNode(({ url }) => ({
    status: 200,
    body: { buckets: url === '/v1/buckets?all=true' ? [{ name: 'stray', configured: false, settings: { n: 3 } }] : [] },
  }))
  expect((await runCli(['bucket', '--all', '--url', node.url])).stdout).toContain('stray')
  expect((await runCli(['bucket', '--url', node.url])).stderr).toContain('--all')
})
