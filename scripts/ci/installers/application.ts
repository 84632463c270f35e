// Runs in a project that has installed the package, with its `quorate` command on the path. It uses what an installer can
// break: the entry points, child processes, synced files, WebAssembly and the console's files.

import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { once } from 'node:events'
import { createConnection } from 'node:net'
import { connect } from 'quorate/client'
import { startCluster } from 'quorate/testing'

function quorate(...args: string[]): string {
  return execFileSync('quorate', args, { encoding: 'utf8' })
}

await using cluster = await startCluster({
  nodes: 2,
  args: ({ sparePort }) => ['--resp-port', String(sparePort)],
  timeoutMs: 180_000,
})
const [url] = cluster.urls

quorate('put', 'greetings', 'hello', 'installed', '--url', url)
for (const node of cluster.nodes) await cluster.kill(node)
await Promise.all(cluster.nodes.map((node) => cluster.restart(node)))
await using client = await connect(url, { timeout: '60s' })
const notes = await client.lww<string>('notes')
await notes.set('from', 'the client')
assert.equal(await notes.get('from'), 'the client')
assert.equal(quorate('get', 'greetings', 'hello', '--url', url), 'installed')

quorate('backup', 'all.backup', '--url', url)
quorate('restore', 'all.backup', '--url', url)
// The second call reads the file that the first has written.
for (const name of ['first', 'second'])
  quorate('token', 'create', '--auth-file', 'auth.json', '--name', name, '--scope', 'admin')

const page = await fetch(`${url}/console`)
const script = /<script defer src="([^"]+)"/.exec(await page.text())?.[1]
for (const path of [script, 'openapi.json']) {
  const response = await fetch(`${url}/${path}`)
  assert.equal(response.status, 200, await response.text())
}

const redis = createConnection(cluster.node(0).sparePort, '127.0.0.1').end('EVAL "return 6 * 7" 0\r\n')
assert.equal(String(await once(redis, 'data')), ':42\r\n')
