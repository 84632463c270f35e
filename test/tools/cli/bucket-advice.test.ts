// What nodes and commands say about a bucket leads to the bucket that the user wants.

import { expect, test } from 'vitest'
import { serve, type Served } from '../../clients/client/served-node.ts'
import { type Ran, runCli, saying } from './fake-node.ts'

function cli({ port }: Served, line: string, stdin = ''): Promise<Ran> {
  return runCli(line.split(' '), { env: { QUORATE_URL: `127.0.0.1:${port}`, QUORATE_TOKEN: 'admin' }, stdin })
}

async function ask({ port }: Served, method: string, path: string, body?: object): Promise<Record<string, unknown>> {
  const headers = { authorization: 'Bearer admin', 'content-type': 'application/json' }
  const response = await fetch(`http://127.0.0.1:${port}/v1/${path}`, {
    method,
    headers,
    ...(body && { body: JSON.stringify(body) }),
  })
  return (await response.json()) as Record<string, unknown>
}

test.for([
  ['no-feed', 'changes/notes'],
  ['not-ordered', 'kv/notes?order=asc'],
] as const)('the advice of %s works, and chooses no mode for a deleted bucket', async ([code, path]) => {
  const served = await serve('refuse')
  const advice = async (): Promise<string> => {
    const problem = await ask(served, 'GET', path)
    expect(problem['code']).toBe(code)
    return String(problem['detail']).replace(/.*: quorate /, '')
  }
  await served.admin.createBucket('notes', { conflict: 'atomic' })
  expect(await cli(served, await advice())).toMatchObject({ status: 0 })
  expect(await ask(served, 'GET', path)).not.toHaveProperty('code')

  await served.admin.deleteBucket('notes')
  expect(await ask(served, 'GET', path)).toMatchObject({ detail: saying('not configured') })
  expect(await cli(served, await advice())).toMatchObject({ status: 2, stderr: saying('conflict must be') })
  expect(await cli(served, (await advice()).replace('MODE', 'atomic'))).toMatchObject({ status: 0 })
  expect(await ask(served, 'GET', path)).not.toHaveProperty('code')
})

test.for([
  ['refuse', 'missing', 'the key has no live value, and its bucket is not configured'],
  ['refuse', 'notes', 'the key has no live value'],
  ['siblings', 'missing', 'the key has no live value'],
] as const)('with --new-buckets %s, a miss in the bucket %s says that %s', async ([policy, bucket, detail]) => {
  const served = await serve(policy)
  await served.admin.createBucket('notes', { conflict: 'lww' })
  const miss = { status: 404, code: 'not-found', detail }
  expect(await ask(served, 'GET', `kv/${bucket}/k`)).toMatchObject(miss)
  expect(await ask(served, 'GET', `kv/${bucket}/k/watch`)).toMatchObject(miss)
  const ops = [{ op: 'get', bucket, key: 'k' }]
  expect(await ask(served, 'POST', 'batch', { ops })).toMatchObject({ results: [miss] })
  expect(await cli(served, `get ${bucket} k`)).toMatchObject({ status: 3, stderr: saying(detail) })
})

test.for([
  ['quota', 'quotaBytes'],
  ['changes', 'changesSeconds'],
  ['orderd', 'ordered'],
] as const)('the setting %s is answered with %s', async ([given, meant]) => {
  const served = await serve()
  const hint = saying(new RegExp(`did you mean ${meant}\\b`, 'i'))
  const file = JSON.stringify({ b: { [given]: 1 } })
  for (const line of [`bucket b ${given}=1`, `bucket b --${given} 1`, 'bucket --apply -'])
    expect(await cli(served, line, file), line).toMatchObject({ status: 2, stderr: hint })
  expect(await ask(served, 'PUT', 'buckets/b', { [given]: 1 })).toMatchObject({ detail: hint })
})
