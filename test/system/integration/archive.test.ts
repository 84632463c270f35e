// An archive of real nodes, while money moves and a counter rises through kills, a freeze and a join.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { Cluster } from '../../../scripts/harness/cluster.ts'
import { MAIN } from '../../../scripts/harness/node-process.ts'
import { until } from '../../../scripts/harness/waiting.ts'
import { createClient } from '../../../src/clients/client/index.ts'
import { Archive } from '../../../src/tools/transfer/archive/points.ts'
import { runCli } from '../../tools/cli/fake-node.ts'
import { contentsOf } from '../../tools/transfer/archive/point-contents.ts'

const WITHIN_MS = 600_000
const ACCOUNTS = 1000

test('every point has all the money, and every write from before it', { timeout: WITHIN_MS }, async () => {
  await using cluster = await Cluster.start({ nodes: 3, args: ['--partitions', '8'] })
  const urls = cluster.nodes.map(({ url }) => url)
  await using db = createClient(urls, { warnings: false, timeout: '20s' })
  const accounts = await db.atomic<number>('accounts')
  const steps = await db.lww<number>('steps', { settings: { changesSeconds: '1h' } })
  await accounts.setMany(Array.from({ length: ACCOUNTS }, (_, at) => [`a${at}`, 100] as const))
  const directory = join(cluster.folder, 'archive')
  const archive = ['archive', directory, '--url', urls.join(), '--retry-for', '3s']
  expect((await runCli([...archive, '--once'])).status).toBe(0)

  const stop = new AbortController()
  const acknowledgedAt = new Map<string, number>()
  const work = async (worker: number): Promise<void> => {
    for (let step = worker; !stop.signal.aborted; step += 2) {
      const [from, to] = [7, 13].map((factor) => `a${(step * factor) % ACCOUNTS}`)
      await Promise.allSettled([
        accounts.transaction((tx) => [tx.increment(from!, -3), tx.increment(to!, 3)]),
        steps.set(`s${step}`, step, { sloppy: false }).then(() => acknowledgedAt.set(`s${step}`, Date.now())),
      ])
    }
  }
  const working = Promise.all([0, 1].map(work))
  const count = (): number => readdirSync(directory).filter((name) => /\.(?:diff|backup)$/.test(name)).length
  /** Archives during the fault and for two more points, and then kills the command. */
  const archiveThrough = async (fault: () => unknown): Promise<void> => {
    using command = spawn(process.execPath, [MAIN, ...archive, '--every', '1s'], { stdio: 'ignore' })
    await fault()
    const wanted = count() + 2
    await until('there are two more points', () => count() >= wanted, WITHIN_MS)
    command.kill('SIGKILL')
    await once(command, 'exit')
  }
  await archiveThrough(() => cluster.node(1).kill())
  await archiveThrough(() => cluster.node(1).restart())
  await archiveThrough(() => cluster.node(2).signal('SIGSTOP'))
  await archiveThrough(() => cluster.node(2).signal('SIGCONT'))
  await archiveThrough(() => cluster.join())
  stop.abort()
  await working

  const { points, flaws } = await Archive.open(directory)
  expect(flaws).toEqual([])
  for (const [at, { startedAt }] of points.entries()) {
    const contents = await contentsOf(directory, at)
    const balances = [...contents.get('accounts')!.values()].map((line) => Number(line['text']))
    expect([balances.length, balances.reduce((sum, balance) => sum + balance)]).toEqual([ACCOUNTS, 100 * ACCOUNTS])
    const due = [...acknowledgedAt].filter(([, timeMs]) => timeMs < Date.parse(startedAt))
    expect(due.filter(([key]) => !contents.get('steps')!.has(key))).toEqual([])
  }
})
