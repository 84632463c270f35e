// Another file fills a node's small file system completely and is then removed. Needs permission to mount a tmpfs.

import { rmSync, statfsSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { Cluster } from '../../../scripts/harness/cluster.ts'
import { type Answer, kvPath, problemCode } from '../../../scripts/harness/http-client.ts'
import { until } from '../../../scripts/harness/waiting.ts'
import { smallFileSystem } from '../../server/io/small-file-system.ts'

const { path, mounted } = smallFileSystem('24m')

test.skipIf(!mounted)(
  'a node on a full disk refuses writes, serves reads and deletes, and accepts writes once space is freed (needs mount)',
  async () => {
    await using cluster = await Cluster.start({ nodes: 1, dirOf: () => join(path, 'data') })
    const node = cluster.node(0)
    const body = Buffer.alloc(10_000, 'x')
    const call = (method: 'GET' | 'PUT' | 'DELETE', key: string, timeout = 5000): Promise<Answer> =>
      cluster.http.call(node.url, method, kvPath('full', key), {
        headers: { 'quorate-timeout': String(timeout) },
        ...(method === 'PUT' && { body }),
      })
    for (let i = 0; i < 20; i++) expect((await call('PUT', `k${i}`)).status).toBe(201)
    const others = join(path, 'others')
    const { bavail, bsize } = statfsSync(path)
    writeFileSync(others, Buffer.alloc(bavail * bsize))
    let answer = await call('PUT', 'refused')
    await until(
      () => `507, not ${answer.status} ${answer.body.toString()}`,
      async () => (answer = await call('PUT', 'refused')).status === 507,
    )
    expect(problemCode(answer)).toBe('storage-full')
    for (let i = 0; i < 20; i++) expect((await call('GET', `k${i}`)).body.equals(body)).toBe(true)
    // The WAL preallocates space, which is enough for a few tombstones.
    let deleted = 0
    for (; deleted < 10; deleted++) expect((await call('DELETE', `k${deleted}`)).status).toBe(204)
    rmSync(others)
    await until(
      () => `201, not ${answer.status} ${answer.body.toString()}`,
      async () => (answer = await call('PUT', `again`)).status === 201,
    )
    expect(node.running).toBe(true)
    for (let i = 0; i < 20; i++) expect((await call('GET', `k${i}`)).status).toBe(i < deleted ? 404 : 200)
  },
)
