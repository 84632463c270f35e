// The command line's way through the damage of a sole member.

import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { startCluster } from '../../../src/tools/testing/index.ts'
import { keyUrl, send } from './stored-values.ts'

test('a sole member names its damage, and starts with --accept-loss', { timeout: 240_000 }, async () => {
  const cluster = await startCluster({ nodes: 1, timeoutMs: 120_000 })
  onTestFinished(() => cluster.stop())
  const { url, dataDirectory } = cluster.node(0)
  for (const key of ['first', 'victim', 'kept']) await send('PUT', keyUrl(url, 'notes', key), 'text')
  await cluster.kill(0, 'SIGTERM')
  const log = join(dataDirectory, 'log-00000001')
  writeFileSync(log, readFileSync(log, 'latin1').replace('victim', 'VICTIM'), 'latin1')

  const refusal = await cluster.restart(0).then(() => 'started', String)
  expect(refusal).toMatch(/(status|code|with) 1\b[^]*log-00000001: batches/)
  await cluster.restart(0, { args: [`--accept-loss=unknown,${/--accept-loss (\w+)/.exec(refusal)?.[1]}`] })
  expect(await send('GET', keyUrl(url, 'notes', 'kept'))).toBe('text')
})
