// Directories that return to earlier copies while no node runs: one of them, all at one instant, or one after another.

import { expect, test } from 'vitest'
import { DEFAULT_TIMINGS } from '../../../../../src/server/node/options.ts'
import type { Host } from '../../../../../src/simulator/simulated-cluster.ts'
import { configure, Scenario } from '../scenario.ts'

type Copies = Map<Host, ReturnType<Host['disk']['syncedImage']>>

const copiesOf = (hosts: readonly Host[]): Copies => new Map(hosts.map((host) => [host, host.disk.syncedImage()]))
const lastLsnOf = ({ node }: Host): number => node!.components!.storage.lastLsn

function cutPower({ cluster }: Scenario): void {
  for (const host of cluster.hosts) cluster.crash(host, 'reset', true)
}

/** Restores the copies and starts all nodes. Resolves with the names of those that are refused. */
async function restore(scenario: Scenario, copies: Copies): Promise<string[]> {
  const { cluster } = scenario
  cutPower(scenario)
  for (const [host, copy] of copies) host.disk.restore(copy)
  for (const host of cluster.hosts) cluster.start(host)
  await scenario.until(() => cluster.hosts.every(({ serving, fatal }) => serving || fatal !== null))
  await cluster.time.runFor(5000)
  return cluster.hosts.filter(({ fatal }) => fatal !== null).map(({ name }) => name)
}

test.for(['siblings', 'lww', 'atomic'] as const)(
  'an old copy is refused although the power fails just after a purge in a bucket of mode %s',
  async (conflict) => {
    // With these timings, only the purge can have stored a watermark.
    const timings = { heartbeatMs: 30_000, failureTimeoutMs: 120_000 }
    const scenario = await Scenario.begin({ nodes: 3, bucket: { conflict }, timings })
    const { r0, r1, r2, cluster } = scenario
    await scenario.write(r0, 'deleted')
    await cluster.time.runFor(1000)
    const copies = copiesOf([r2])
    await scenario.delete(r0)
    await scenario.until(() => [r0, r1].every((host) => scenario.records(host) === 0), 600_000)
    await cluster.time.runFor(100)
    expect(await restore(scenario, copies)).toEqual([r2.name])
    expect(await scenario.shows(r0)).toBeNull()
  },
)

test('an old copy that only lacks a write is refused after a power cut', async () => {
  const scenario = await Scenario.begin({ nodes: 3 })
  const copies = copiesOf([scenario.r2])
  await scenario.write(scenario.r0, 'later', { w: 'all' })
  await scenario.cluster.time.runFor(3000)
  expect(await restore(scenario, copies)).toEqual([scenario.r2.name])
})

test('an old copy is refused after all nodes were stopped at once', async () => {
  const scenario = await Scenario.begin({ nodes: 3 })
  const { cluster, r0, r2 } = scenario
  const copies = copiesOf([r2])
  await scenario.write(r0, 'later', { w: 'all' })
  await cluster.time.runFor(250)
  await cluster.time.runToCompletion(Promise.all(cluster.hosts.map(({ node }) => node!.lifecycle.stop())))
  expect(await restore(scenario, copies)).toEqual([r2.name])
})

test('a disk that loses its last syncs in a power cut is admitted', async () => {
  const scenario = await Scenario.begin({ nodes: 3 })
  const { cluster, r0, r2 } = scenario
  for (let round = 0; round < 10; round++) {
    const copies = copiesOf([r2])
    await scenario.write(r0, 'lost on one disk', { w: 'all' }, `key ${round}`)
    await cluster.time.runFor(300)
    expect(await restore(scenario, copies)).toEqual([])
    await cluster.time.runFor(round * 37)
  }
})

test('an idle cluster writes nothing, so its volumes may be copied at any times', async () => {
  const scenario = await Scenario.begin({ nodes: 4 })
  const { cluster, r0 } = scenario
  await scenario.write(r0, 'kept', { w: 'all' })
  await cluster.time.runFor(10_000)
  const lengths = cluster.hosts.map(lastLsnOf)
  const copies: Copies = new Map()
  for (const host of cluster.hosts) {
    copies.set(host, host.disk.syncedImage())
    await cluster.time.runFor(10_000)
  }
  expect(cluster.hosts.map(lastLsnOf)).toEqual(lengths)
  expect(await restore(scenario, copies)).toEqual([])
})

/** Five nodes, and a client that writes and deletes until it is stopped. `written` has the keys that it keeps. */
async function underLoad() {
  const scenario = await Scenario.begin({ nodes: 5, timings: DEFAULT_TIMINGS })
  const written: string[] = []
  const loadFor = async (ms: number): Promise<void> => {
    for (const end = scenario.cluster.time.now + ms; scenario.cluster.time.now < end;) {
      const key = `key ${written.length}`
      await scenario.write(scenario.r0, key, {}, key)
      await scenario.write(scenario.r1, key, {}, `deleted ${key}`)
      await scenario.delete(scenario.r2, `deleted ${key}`)
      written.push(key)
      await scenario.cluster.time.runFor(ms / 20)
    }
  }
  return { scenario, written, loadFor }
}

test('volumes from one instant start together', async () => {
  const { scenario, written, loadFor } = await underLoad()
  await loadFor(5000)
  const copies = copiesOf(scenario.cluster.hosts)
  const [before, after] = [written.at(-1)!, `key ${written.length}`]
  await loadFor(5000)
  expect(await restore(scenario, copies)).toEqual([])
  expect(await scenario.shows(scenario.r0, {}, before)).toEqual([before])
  expect(await scenario.shows(scenario.r0, {}, after)).toBeNull()
})

test('five volumes that were copied a minute apart are refused, and one pardon starts them all', async () => {
  const { scenario, written, loadFor } = await underLoad()
  const { cluster } = scenario
  const { hosts } = cluster
  await loadFor(5000)
  const beforeFirstCopy = [...written]
  const copies: Copies = new Map()
  for (const host of hosts) {
    copies.set(host, host.disk.syncedImage())
    await loadFor(60_000)
  }
  expect(await restore(scenario, copies)).toEqual(hosts.slice(0, -1).map(({ name }) => name))
  const [, pardon] = /^[^.]*\. [^.]*empty none of them.*?--pardon (\S+).*may then return/.exec(hosts[0]!.fatal!)!

  // The node that runs gets the setting last, as in a rolling update.
  for (const host of hosts) {
    configure(host, { pardon: [pardon!] })
    cluster.crash(host, 'reset', false)
    await scenario.restartAlone(host)
  }
  await cluster.time.runFor(30_000)
  for (const key of beforeFirstCopy) expect(await scenario.shows(hosts[0]!, { r: 'all' }, key)).toEqual([key])
  expect(await restore(scenario, new Map())).toEqual([])

  // The setting has been forgotten in the unit files.
  const recent = copiesOf([hosts[1]!])
  await loadFor(10_000)
  expect(await restore(scenario, recent)).toEqual([hosts[1]!.name])
  expect(await restore(scenario, new Map([...copies].slice(0, 1)))).toEqual([hosts[0]!.name, hosts[1]!.name])
})

test.for([
  [1, 'stopped'],
  [1, 'running'],
  [3, 'stopped'],
] as const)('with %i nodes, an archive of a %s node is refused over its directory', async ([nodes, state]) => {
  const scenario = await Scenario.begin({ nodes })
  const { cluster, r0 } = scenario
  await scenario.write(r0, 'archived', { w: 'all' })
  if (state === 'stopped') await cluster.time.runToCompletion(r0.node!.lifecycle.stop())
  const archives = copiesOf(cluster.hosts)
  await restore(scenario, new Map())
  await scenario.write(r0, 'later', { w: 'all', context: 'latest' })
  const unpacked: Copies = new Map(
    [...archives].map(([host, archive]) => [host, new Map([...host.disk.syncedImage(), ...archive])]),
  )
  expect(await restore(scenario, unpacked)).toHaveLength(nodes)
  expect(r0.fatal).toMatch(/mixes the files of two moments: log-0+2 .*unpack the archive into an empty one/)
  expect(r0.disk.image()).toEqual(unpacked.get(r0))

  for (const host of cluster.hosts) configure(host, { acceptLoss: [/--accept-loss (\w+)/.exec(host.fatal!)![1]!] })
  expect(await restore(scenario, unpacked)).toEqual([])
  expect(await scenario.shows(r0)).toEqual(['later'])

  expect(await restore(scenario, archives)).toEqual([])
  expect(await scenario.shows(r0)).toEqual(['archived'])
})

test.for([1, 4])('an archive is refused over the files of %i starts on an empty directory', async (starts) => {
  const scenario = await Scenario.begin({ nodes: 3 })
  const { r2 } = scenario
  await scenario.kill(r2)
  await scenario.restart(r2)
  const archive = new Map([...r2.disk.syncedImage()].filter(([name]) => name !== 'log-00000001'))
  await scenario.kill(r2)
  r2.disk.wipe()
  for (let start = 0; start < starts; start++) {
    await scenario.restart(r2)
    await scenario.kill(r2)
  }
  const unpacked = new Map([...r2.disk.syncedImage(), ...archive])
  expect(await restore(scenario, new Map([[r2, unpacked]]))).toEqual([r2.name])
  expect(r2.fatal).toContain('unpack the archive into an empty one')
})
