// A logout holds in a partition only if fallbacks do not count towards the session store's quorums.

import { expect, onTestFinished, test } from 'vitest'
import { QuorateStore } from '../../../src/clients/adapters/session.ts'
import { recordingProxy } from '../../helpers/recording-proxy.ts'
import { serve } from '../client/served-node.ts'

test.for([
  [undefined, true],
  [{ n: 3 }, true],
  [{ sloppy: true }, false],
] as const)('with the settings %j, it is %s that every request is strict', async ([settings, isStrict]) => {
  const { admin, port } = await serve()
  await admin.createBucket('sessions', { sloppy: true })
  const proxy = await recordingProxy(() => port)
  onTestFinished(() => proxy.close())
  const store = new QuorateStore({ url: `127.0.0.1:${proxy.port}`, token: 'admin', discover: false, settings })
  await store.set('id', { cookie: {} })
  await store.get('id')
  await store.destroy('id')
  await store.close()
  const requests = proxy.recording().match(/(?:GET|PUT) \/v1\/kv\/.*?\r\n\r\n/gs) ?? []
  expect(requests.length).toBeGreaterThanOrEqual(5)
  for (const head of requests) expect(/quorate-sloppy: (?:\?0|false)/i.test(head), head).toBe(isStrict)
})
