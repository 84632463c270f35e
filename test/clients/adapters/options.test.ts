// Every entry point names an option that it does not know, and lists those that it does.

import { expect, it } from 'vitest'
import { KeyvQuorate } from '../../../src/clients/adapters/keyv.ts'
import { QuorateStore } from '../../../src/clients/adapters/session.ts'
import quorateDriver from '../../../src/clients/adapters/unstorage.ts'
import { createClient } from '../../../src/clients/client/index.ts'
import { startCluster } from '../../../src/tools/testing/index.ts'

// No test here sends a request.
const url = 'http://127.0.0.1:7480'

it.for([
  ['session', 'ttl', (options: object): unknown => new QuorateStore(options)],
  ['keyv', 'namespace', (options: object): unknown => new KeyvQuorate(options)],
  ['unstorage', 'base', (options: object): unknown => quorateDriver(options)],
] as const)('%s names an unknown option with a URL, with a client and with neither', ([, own, open]) => {
  const client = createClient(url)
  for (const target of [{ url }, { client }, {}])
    expect(() => open({ ...target, bukket: 'b' })).toThrow(
      new RegExp(`unknown option 'bukket'.* bucket,.* ${own},.* token`),
    )
  expect(() => open({ client, token: 't' })).toThrow('"token" together with a client')
})

it('startCluster names an unknown option', async () => {
  await expect(startCluster({ node: 1 } as never)).rejects.toThrow("unknown option 'node'; use any of: nodes")
})
