// With `failFast` and one address, the failure of a node behind that address is no outage, but a series of failures is.

import { expect, onTestFinished, test } from 'vitest'
import { type Bucket, createClient } from '../../../src/clients/client/index.ts'
import { type Answer, problem, stubNode, success } from './stub-node.ts'

const FAILURES: Record<string, Answer> = {
  'a broken connection': 'reset',
  "a proxy's 502": { status: 502, body: 'Bad Gateway' },
  'a node that is not ready': problem(503, 'not-ready'),
}

async function behindBalancer(...answers: Answer[]): Promise<Bucket<unknown>> {
  const db = createClient((await stubNode(...answers)).url, { failFast: true, discover: false, timeout: '1h' })
  onTestFinished(() => db.close())
  return db.bucket('b')
}

test.for(Object.entries(FAILURES))('a call goes on after %s, and fails if that is all it gets', async ([, failure]) => {
  const working = await behindBalancer(failure, success(200, 'c', 'found'))
  expect(await working.get('k')).toBe('found')
  const broken = await behindBalancer(failure)
  await expect(broken.get('k')).rejects.toThrow('failed on every node')
})
