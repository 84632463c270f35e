// On real processes, the writes that a creation leaves behind end up in a file that `quorate import` reads.

import { readdirSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { Cluster, SLOW_FAILURE_DETECTION } from '../../../scripts/harness/cluster.ts'
import { runCommand } from '../../../scripts/harness/command.ts'
import { connect } from '../../../src/clients/client/index.ts'

const BUCKET = '../"größe"'
const PATH = `/v1/kv/${encodeURIComponent(BUCKET)}/k`
const EVENTUALLY = { interval: 200 }

test('a write that only an absent member held can be imported into the new bucket', async () => {
  const cluster = await Cluster.start({ nodes: 3, args: ['--partitions', '8', ...SLOW_FAILURE_DETECTION] })
  onTestFinished(() => cluster.stop())
  const [first, second, absent] = [0, 1, 2].map((at) => cluster.node(at))
  await cluster.whole()
  await cluster.cut([first, second].map(({ name }) => [name, absent.name]))
  const body = Buffer.alloc(300_000, 0xfe)
  const headers = { 'content-type': 'image/png', 'quorate-meta-owner': 'ann', 'quorate-timeout': '30s' }
  expect((await fetch(`${absent.url}${PATH}?w=1`, { method: 'PUT', headers, body })).status).toBe(201)
  await absent.kill()
  await cluster.cut([])

  await using db = await connect(first.url, { timeout: '30s' })
  await db.createBucket(BUCKET, { conflict: 'atomic' })
  await db.createBucket('other', { conflict: 'atomic' })
  await db.bucket('other').set('k', 1)
  await db.bucket('other').clear({ withoutAbsent: true })
  expect(await db.bucket('other').create('k', 2)).toBe(true)
  await db.deleteBucket('other', { withoutAbsent: true })

  await absent.restart()
  const events = async () => (await fetch(`${absent.url}/v1/overview`)).text()
  await expect.poll(events, EVENTUALLY).toContain('set aside 1 key')
  const { dir } = absent.plan
  const file = join(
    dir,
    readdirSync(dir).find((name) => name.startsWith('set-aside-')),
  )
  expect(statSync(file).mode & 0o777).toBe(0o600)
  expect((await runCommand(first, 'import', file, '--bucket', BUCKET)).summary).toMatchObject({ created: 1 })
  const read = await fetch(absent.url + PATH)
  expect([read.headers.get('content-type'), read.headers.get('quorate-meta-owner')]).toEqual(['image/png', 'ann'])
  expect(body.equals(await read.bytes())).toBe(true)
})
