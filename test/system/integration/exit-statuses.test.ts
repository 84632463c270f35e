// The commands that wait, as processes against real nodes that are killed, restarted, cut off or removed meanwhile.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { expect, onTestFinished, test } from 'vitest'
import { MAIN, WITHOUT_SETTINGS } from '../../../scripts/harness/node-process.ts'
import { startCluster, type TestCluster } from '../../../src/tools/testing/index.ts'
import { forwardProxy } from '../../helpers/forward-proxy.ts'
import { runCli, saying } from '../../tools/cli/fake-node.ts'

const POLL = { interval: 100 }

async function clusterOf(nodes: number): Promise<TestCluster> {
  const cluster = await startCluster({ nodes, args: ['--partitions', '8'], timeoutMs: 120_000 })
  onTestFinished(() => cluster.stop())
  return cluster
}

function quorate(line: string, url: string) {
  const child = spawn(process.execPath, [MAIN, ...line.split(' '), '--url', url], { env: WITHOUT_SETTINGS })
  onTestFinished(() => void child.kill('SIGKILL'))
  let output = ''
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (chunk: Buffer) => (output += String(chunk)))
  return {
    child,
    async says(text: string | RegExp): Promise<void> {
      await expect.poll(() => output, POLL).toMatch(text)
    },
    ended: once(child, 'close').then(([status]) => ({ status: status as number, output })),
  }
}

async function membersAt(url: string): Promise<string[]> {
  const { members } = (await (await fetch(`${url}/v1/cluster`)).json()) as { members: { name: string }[] }
  return members.map(({ name }) => name)
}

/** node-2 asks to leave while node-0 is down, so its handover cannot finish. */
async function stalledLeave(cluster: TestCluster): Promise<ReturnType<typeof quorate>> {
  await cluster.kill(0)
  const leave = quorate('cluster leave --wait', cluster.node(2).url)
  await leave.says(/waiting for node-0/)
  return leave
}

test('leave --wait outlasts a crash of the leaving node, and succeeds once that has left', async () => {
  const cluster = await clusterOf(3)
  const leave = await stalledLeave(cluster)
  await cluster.kill(2)
  await leave.says(/waiting for node-0\b.*node-2/)
  expect(leave.child.exitCode).toBeNull()
  await cluster.restart(2)
  await cluster.restart(0)
  const { status, output } = await leave.ended
  expect([status, output.match(/^done/gm)]).toEqual([0, ['done']])
  expect(await membersAt(cluster.node(1).url)).toEqual(['node-0', 'node-1'])
})

test.for(['killed', 'cut off'])('leave --wait fails if the leaving node is %s and then removed', async (fault) => {
  const cluster = await clusterOf(3)
  const leave = await stalledLeave(cluster)
  await (fault === 'killed' ? cluster.kill(2) : cluster.partition([2], [0, 1]))
  await leave.says(/waiting for node-0\b.*node-2/)
  const removal = await runCli([
    'cluster',
    'remove',
    'node-0',
    'node-2',
    '--force',
    '--wait',
    '--url',
    cluster.node(1).url,
  ])
  expect(removal).toMatchObject({ status: 0 })
  expect(await leave.ended).toEqual({ status: 1, output: saying('was not seen to hand over its data') })
})

test('replace --wait succeeds when it replaces the only node that it knows', async () => {
  const cluster = await clusterOf(1)
  const replace = quorate('cluster replace node-0 --with node-1 --wait', cluster.urls[0])
  await replace.says('replicas move')
  const { url } = await cluster.addNode()
  expect(await replace.ended).toEqual({ status: 0, output: saying('done') })
  expect(await membersAt(url)).toEqual(['node-1'])
})

test('replace --wait fails when its replacement is cancelled', async () => {
  const [url] = (await clusterOf(3)).urls
  const cli = (line: string) => runCli([...line.split(' '), '--url', url])
  const replace = quorate('cluster replace node-2 --with node-9 --wait', url)
  await replace.says('waiting for node-9')
  expect((await cli('cluster')).stderr).toContain('quorate cluster cancel node-2')
  expect((await cli('cluster plan --join node-9')).stderr).toContain('sets off the pending replacement of node-2')
  expect(await cli('cluster cancel node-2')).toMatchObject({ status: 0 })
  expect(await replace.ended).toEqual({ status: 1, output: saying('was cancelled') })
  expect(await cli('cluster cancel node-2')).toMatchObject({ status: 3 })
  expect(await membersAt(url)).toContain('node-2')
})

test('a promotion exits with 4 while a mirror can go on through the members that it has not reached', async () => {
  const cluster = await clusterOf(3)
  const cli = (at: number, line: string) => runCli([...line.split(' '), '--url', cluster.node(at).url])
  await cli(0, 'bucket old mode=lww changesSeconds=1h')
  await cli(0, 'bucket new mode=lww standby=true')
  // A mirror that reached node-0 would learn of the promotion there, and stop.
  const proxy = await forwardProxy({ unreachablePort: new URL(cluster.node(0).url).port })
  const mirror = quorate(`mirror --bucket old --into new --proxy ${proxy.url}`, cluster.node(1).url)
  await mirror.says('caught up')
  await cluster.partition([0], [1, 2])
  const { status, stdout, stderr } = await cli(0, 'bucket new standby=false --json')
  expect([status, stderr]).toEqual([4, saying(/node-1, node-2.*a mirror may still write/s)])
  expect(JSON.parse(stdout)).toMatchObject({ conflict: 'lww', warnings: [saying('are absent')] })
  expect(await cli(0, 'put new own v -w 1')).toMatchObject({ status: 0 })
  await cli(1, 'put old late v')
  await expect.poll(() => cli(1, 'get new late'), POLL).toMatchObject({ status: 0 })

  await cluster.heal()
  expect(await cli(0, 'bucket new standby=false')).toMatchObject({ status: 0, stderr: '' })
  expect(await mirror.ended).toEqual({ status: 1, output: saying('has stopped being a standby') })
  await cluster.kill(2)
  for (const standby of [true, false])
    expect(await cli(0, `bucket new standby=${standby}`)).toMatchObject({ status: 0 })
})

test('neither a closed pipe nor a signal makes a command succeed early', async () => {
  const cluster = await clusterOf(1)
  const [url] = cluster.urls
  const watch = quorate('watch b k --limit 2', url)
  await watch.says('(no value)')
  watch.child.kill('SIGTERM')
  expect(await watch.ended).toMatchObject({ status: 143 })

  const backup = quorate('backup -', url)
  backup.child.stdout.destroy()
  expect(await backup.ended).toEqual({ status: 1, output: saying('closed the pipe') })
  const unlimited = quorate('watch b k', url)
  unlimited.child.stdout.destroy()
  expect(await unlimited.ended).toEqual({ status: 0, output: '' })

  const replace = quorate('cluster replace node-0 --with node-1 --wait', url)
  replace.child.stdout.destroy()
  await replace.says('waiting for node-1')
  await cluster.kill(0)
  expect(await replace.ended).toEqual({ status: 1, output: saying('may be unfinished') })
})
