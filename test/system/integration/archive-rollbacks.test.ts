// An archive of real nodes that go back to older copies of their directories, or lose their keys.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { cpSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test, vi } from 'vitest'
import { Cluster } from '../../../scripts/harness/cluster.ts'
import { MAIN } from '../../../scripts/harness/node-process.ts'
import { Archive } from '../../../src/tools/transfer/archive/points.ts'
import { Spool } from '../../../src/tools/transfer/archive/spool.ts'
import { IS_RELEASE } from '../../suites.ts'
import { runCli, saying } from '../../tools/cli/fake-node.ts'
import { type Contents, contentsOf } from '../../tools/transfer/archive/point-contents.ts'
import { readBackup } from '../../tools/transfer/backups.ts'
import { keyUrl, send } from './stored-values.ts'

const BUCKETS: Readonly<Record<string, object>> = {
  fed: { conflict: 'lww', changesSeconds: 3600 },
  volatile: { conflict: 'lww', changesSeconds: 3600, durability: 'memory' },
  accounts: { conflict: 'atomic', changesSeconds: 3600 },
  plain: { conflict: 'lww' },
}

test.for(IS_RELEASE ? [1, 3] : [1])(
  'each point of %d nodes equals a backup, through rollbacks and losses',
  async (nodes) => {
    await using cluster = await Cluster.start({ nodes, args: ['--partitions', '8'] })
    const { url } = cluster.node(0)
    const directory = join(cluster.folder, 'archive')
    const backups: Contents[] = []
    const archive = () => runCli(['archive', directory, '--once', '--url', url])
    const addPoint = async (): Promise<void> => {
      expect(await archive()).toMatchObject({ status: 0 })
      const file = join(cluster.folder, `${backups.length}.backup`)
      expect(await runCli(['backup', file, '--url', url, '--allow-empty'])).toMatchObject({ status: 0 })
      backups.push(readBackup(file))
    }
    const put = (key: string, text: string) =>
      Promise.all(Object.keys(BUCKETS).map((bucket) => send('PUT', `${keyUrl(url, bucket, key)}?w=all`, text)))
    const whileStopped = async (change: (dir: string, wipe: () => void) => void): Promise<void> => {
      await Promise.all(cluster.nodes.map((node) => node.terminate()))
      for (const node of cluster.nodes) change(node.plan.dir, () => node.wipe())
      await cluster.startNodes(cluster.nodes)
      await cluster.quiet()
    }
    const rollBack = () =>
      whileStopped((dir, wipe) => {
        wipe()
        cpSync(`${dir}.copy`, dir, { recursive: true })
      })

    await addPoint()
    for (const [name, settings] of Object.entries(BUCKETS)) await cluster.configure(name, settings)
    await put('kept', 'old')
    // The copies are taken after the point has got the cursor of `fed`, and before it lists that bucket.
    const add = Reflect.get(Spool.prototype, 'add')
    const adding = vi.spyOn(Spool.prototype, 'add').mockImplementation(async function (this: Spool, bucket, lines) {
      if (bucket === 'fed') {
        adding.mockRestore()
        await whileStopped((dir) => cpSync(dir, `${dir}.copy`, { recursive: true }))
        await send('PUT', `${keyUrl(url, 'fed', 'listed')}?w=all`, 'undone')
      }
      return add.call(this, bucket, lines)
    })
    await addPoint()
    expect(backups[1]!.get('fed')!.has('listed')).toBe(true)
    await rollBack()
    await addPoint()

    await Promise.all([put('kept', 'undone'), put('created', 'undone')])
    await addPoint()
    await rollBack()
    await put('later', 'new')
    // The sixteenth difference builds on the first point.
    while (backups.length < 17) await addPoint()

    // A crash empties `volatile`.
    await Promise.all(cluster.nodes.map((node) => node.kill()))
    await whileStopped(() => {})
    await addPoint()
    for (const name of Object.keys(BUCKETS)) await send('POST', `${url}/v1/buckets/${name}/clear`)
    await addPoint()
    await whileStopped((_dir, wipe) => wipe())
    expect(await archive()).toMatchObject({ status: 1, stderr: saying('is the archive of the cluster') })
    for (const [at, backup] of backups.entries())
      expect.soft(await contentsOf(directory, at), `point ${at}`).toEqual(backup)
  },
)

if (IS_RELEASE)
  test('the command serves the time of its last point, and ends on SIGTERM', async () => {
    await using cluster = await Cluster.start({ nodes: 1 })
    const { url, respPort: port } = cluster.node(0)
    const directory = join(cluster.folder, 'archive')
    const args = [MAIN, 'archive', directory, '--url', url, '--metrics-port', String(port)]
    using command = spawn(process.execPath, args, { stdio: 'ignore' })
    const metric = async (): Promise<number> => {
      const text = await (await fetch(`http://127.0.0.1:${port}/metrics`)).text()
      return Number(/^quorate_archive_last_point_timestamp_seconds (.+)/m.exec(text)?.[1])
    }
    await expect.poll(metric).toBeGreaterThan(0)
    expect(await metric()).toBe(Date.parse((await Archive.open(directory)).points[0]!.startedAt) / 1000)
    command.kill('SIGTERM')
    expect(await once(command, 'exit')).toEqual([0, null])
  })
