// Reads the tables of docs/operations/failures.md and checks every row, with one cluster for each state.

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, test, vi } from 'vitest'
import { Cluster, SLOW_FAILURE_DETECTION } from '../../../../scripts/harness/cluster.ts'
import type { NodeProcess } from '../../../../scripts/harness/node-process.ts'
import { IS_RELEASE } from '../../../suites.ts'
import { cli, type Probe, PROBES, Outcome, seed, SEEDED, type Site } from './probes.ts'
import { STATES } from './states.ts'

vi.setConfig({ testTimeout: 600_000 })

const OTHER_STATES = 'Other failures'

interface Row {
  readonly name: string
  /** The answers by state. The operation works in every state that is not listed. */
  readonly exceptions: ReadonlyMap<string, string>
}

const PAGE = readFileSync(new URL('../../../../docs/operations/failures.md', import.meta.url), 'utf8')

function cellsOf(line: string): string[] {
  const cells = line.replaceAll('`', '').split('|').slice(1, -1)
  return cells.map((cell) => cell.trim())
}

/** The states without a column of their own share a cell, as in "Dead: 503; Rebuilding: 503". */
function rowsOf(table: string): Row[] {
  const [head = [], , ...body] = table.trim().split('\n').map(cellsOf)
  return body.map(([name = '', ...cells]) => {
    const pairs = cells.flatMap((cell, at) => {
      const column = head[at + 1] ?? ''
      if (cell === '') return []
      return column === OTHER_STATES ? cell.split('; ').map((pair) => pair.split(': ')) : [[column, cell]]
    })
    return { name, exceptions: new Map(pairs.map(([state = '', answer = '']) => [state, answer])) }
  })
}

const tables = (PAGE.match(/^\|.*\| Cut off \|.*\n(?:\|.*\n)+/gm) ?? []).map(rowsOf)

let standby: Cluster
beforeAll(async () => {
  standby = await Cluster.start({ nodes: 1, args: ['--partitions', '8'] })
  await standby.configure('inbound', { conflict: 'lww', changesSeconds: 3600 })
})
afterAll(() => standby?.stop())

test('the page names each state and has a row for each probe', () => {
  const rows = tables.flat()
  expect(new Set(rows.flatMap(({ exceptions }) => [...exceptions.keys()]))).toEqual(new Set(Object.keys(STATES)))
  expect(rows.map(({ name }) => name)).toEqual(Object.keys(PROBES))
})

async function check(probe: Probe, site: Site, row: string): Promise<void> {
  const [cell, detail] = await probe(site).then(
    () => ['yes', ''],
    (error: unknown) => [error instanceof Outcome ? error.cell : 'an error', String(error).replaceAll('\n', ' ')],
  )
  expect.soft(site.expected.split(' or '), `"${row}" through ${site.node.name}: ${detail}`).toContain(cell)
}

/** Runs the commands of "A lost majority". The row "Add a node" has started the first of the two new nodes. */
async function followRunbook(cluster: Cluster): Promise<void> {
  const survivor = { node: cluster.node(0) }
  const runbook = PAGE.split('\n## ').find((section) => section.startsWith('A lost majority')) ?? ''
  const commands = runbook.match(/(?<=^ +quorate ).*/gm) ?? []
  expect(commands).toHaveLength(4)
  for (const command of commands) {
    if (command.startsWith('start')) await cluster.join()
    else await cli(survivor, command.replace('rescue', join(cluster.folder, 'rescue')))
  }
  cluster.nodes = cluster.serving
  await cluster.untilStable()
  await survivor.node.kill()
  const site = { node: cluster.node(1) }
  for (const bucket of ['siblings', 'lww', 'atomic']) {
    expect(await cli(site, `get ${bucket} kept --timeout 60s`)).toBe(SEEDED)
    await cli(site, `put ${bucket} afterwards 1 --timeout 60s`)
  }
}

const COLUMNS = Object.entries(STATES).filter(([state]) => IS_RELEASE || state === 'Dead')

test.for(COLUMNS)('every cell of the column "%s" is true', async ([state, enter]) => {
  const args = ['--partitions', '8', ...SLOW_FAILURE_DETECTION]
  await using cluster = await Cluster.start({ nodes: 3, args, servesRedis: true })
  await seed(cluster)
  await enter(cluster)
  const checkRow = ({ name, exceptions }: Row, node: NodeProcess): Promise<unknown> => {
    const expected = (exceptions.get(state) ?? 'yes').split(' / ').at(node === healthy ? 0 : -1) ?? ''
    const site = {
      cluster,
      node,
      standby,
      expected,
      patience: /gives up|not stored|exit/.test(expected) ? '5s' : '60s',
    }
    return Promise.all((PROBES[name] ?? []).map((probe) => check(probe, site, name)))
  }
  const [healthy, affected] = [cluster.node(0), cluster.node(2)]
  for (const node of affected.running ? [healthy, affected] : [healthy])
    for (const table of tables.slice(0, -1)) await Promise.all(table.map((row) => checkRow(row, node)))
  // The last table changes the members, so its rows run one at a time.
  for (const row of tables.at(-1) ?? []) await checkRow(row, healthy)
  if (state === 'Majority lost') await followRunbook(cluster)
})
