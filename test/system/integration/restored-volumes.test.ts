// Follows "Restoring volume snapshots" in docs/operations/backup.md with volumes that were copied one after another.

import { cpSync, renameSync } from 'node:fs'
import { basename } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { expect, test } from 'vitest'
import { Cluster } from '../../../scripts/harness/cluster.ts'
import type { NodeProcess } from '../../../scripts/harness/node-process.ts'
import { IS_RELEASE } from '../../suites.ts'
import { keyUrl, send } from './stored-values.ts'

const [NODES, APART_MS] = IS_RELEASE ? [5, 60_000] : [2, 8000]

/** Copies the directory of a running node at one instant, as a snapshot of its volume does. */
function copyVolume(node: NodeProcess): void {
  node.signal('SIGSTOP')
  cpSync(node.plan.dir, `${node.plan.dir}.copy`, { recursive: true, filter: (file) => !basename(file).startsWith('.') })
  node.signal('SIGCONT')
}

test('volumes that were copied one after another are refused, and one pardon starts them', async () => {
  await using cluster = await Cluster.start({ nodes: NODES, args: ['--partitions', '16'] })
  const { nodes } = cluster
  const urlOf = (key: string): string => keyUrl(cluster.node(0).url, 'orders', key)
  const written: string[] = []
  const writeFor = async (ms: number): Promise<void> => {
    for (const end = Date.now() + ms; Date.now() < end; await delay(20)) {
      const key = `order-${written.length}`
      await send('PUT', urlOf(key), key)
      await send('PUT', urlOf(`draft-of-${key}`), key)
      await send('DELETE', urlOf(`draft-of-${key}`))
      written.push(key)
    }
  }
  await writeFor(1000)
  const beforeFirstCopy = [...written]
  for (const node of nodes) {
    if (node !== nodes[0]) await writeFor(APART_MS)
    copyVolume(node)
  }
  await Promise.all(nodes.map((node) => node.kill()))

  for (const node of nodes) {
    node.wipe()
    renameSync(`${node.plan.dir}.copy`, node.plan.dir)
    node.start()
  }
  const older = nodes.slice(0, -1)
  for (const node of older) expect(await node.exited).toMatchObject({ code: 1 })
  const [, pardon] = /empty none of them.*?--pardon (\S+).*may then return/.exec(cluster.node(0).logTail(3))!

  await nodes.at(-1)!.kill()
  await cluster.startNodes(nodes, '--pardon', pardon!)
  await cluster.quiet()
  for (const key of beforeFirstCopy) expect(await (await fetch(urlOf(key))).text()).toBe(key)
}, 600_000)
