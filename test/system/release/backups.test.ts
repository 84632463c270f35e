// Release 0.4.0 knows no snapshots. It must still read what is written with one, and a cluster that has such a member
// is backed up without one. Release 0.5.0 holds snapshots, but takes none for another node.

import { existsSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { gunzipSync } from 'node:zlib'
import { expect, test } from 'vitest'
import { Cluster, SLOW_FAILURE_DETECTION } from '../../../scripts/harness/cluster.ts'
import { checkOut, whyUnavailable } from '../../../scripts/release/checkout.ts'
import { releaseOf } from '../../../scripts/release/releases.ts'
import { runCommand } from '../../../scripts/release/surface/probe.ts'
import { runCli, saying } from '../../tools/cli/fake-node.ts'
import { scratchDirectory } from '../../tools/cli/started-node.ts'
import { runPiped } from '../../tools/transfer/piped.ts'
import { servedNode } from '../../tools/transfer/served-node.ts'

const WITHIN = { timeout: 180_000 }
const { commit } = releaseOf('0.4.0')

async function fill(cluster: Cluster, keys: number): Promise<void> {
  await cluster.configure('b', { conflict: 'atomic' })
  const stdin = Array.from({ length: keys }, (_, at) => `{"key":"k${at}","value":${at}}\n`).join('')
  expect((await runCli(['import', '-', '--bucket', 'b', '--url', cluster.node(0).url], { stdin })).status).toBe(0)
}

async function linesAt(url: string): Promise<string[]> {
  return (await runCli(['export', '--bucket', 'b', '--url', url])).stdout.split('\n').toSorted()
}

test('0.4.0 reads a backup and an export with a snapshot, and a backup that lost its own', WITHIN, async ({ skip }) => {
  const why = whyUnavailable(commit)
  if (why !== null) skip(why)
  using release = checkOut(commit)
  await using cluster = await Cluster.start({ nodes: 1, args: ['--partitions', '8'] })
  const source = cluster.node(0)
  // With more than two pages, a stalled reader leaves one that was not fetched ahead.
  await fill(cluster, 2100)
  const expected = await linesAt(source.url)
  const file = join(cluster.folder, 'out')
  const cases = [
    { write: 'backup -', read: 'restore', isMarked: false },
    { write: 'backup -', read: 'restore', isMarked: true },
    { write: 'export --bucket b', read: 'import --bucket b', isMarked: false },
  ]
  for (const { write, read, isMarked } of cases) {
    const endSnapshot = isMarked ? () => source.restart() : undefined
    const { status, stdout, stderr } = await runPiped([...write.split(' '), '--url', source.url, '--json'], endSnapshot)
    expect([status, stderr]).toEqual([0, saying(`"snapshot":${!isMarked}`)])
    expect(String(read === 'restore' ? gunzipSync(stdout) : stdout).includes('"snapshot":false')).toBe(isMarked)
    writeFileSync(file, stdout)
    const { url } = await servedNode()
    const loaded = await runCommand(release.main, [...read.split(' '), file, '--url', url, '--json'])
    expect([loaded.status, JSON.parse(loaded.stdout)]).toMatchObject([0, { stored: 2100, failed: 0 }])
    expect(await linesAt(url)).toEqual(expected)
  }
})

test('beside a node of 0.4.0 a backup fails for lack of a snapshot, through either node', WITHIN, async ({ skip }) => {
  const why = whyUnavailable(commit)
  if (why !== null) skip(why)
  using release = checkOut(commit)
  await using cluster = await Cluster.prepare({ nodes: 2, args: ['--partitions', '8'] })
  cluster.node(1).main = release.main
  await cluster.startNodes(cluster.nodes)
  await cluster.whole(WITHIN.timeout)
  await fill(cluster, 10)
  const [current, old] = [cluster.node(0).url, cluster.node(1).url]
  for (const [at, url] of [current, old, `${old},${current}`].entries()) {
    const file = join(cluster.folder, `backup-${at}`)
    const refused = await runCli(['backup', file, '--url', url, '--require-snapshot'])
    expect([refused, existsSync(file)]).toMatchObject([{ status: 4, stderr: saying('upgrade-required') }, false])
    const saved = await runCli(['backup', file, '--url', url, '--json'])
    expect(saved).toMatchObject({ status: 4, stderr: saying(/warning: .*upgrade-required/) })
    const verified = await runCli(['restore', file, '--verify', '--json'])
    for (const { stdout } of [saved, verified]) expect(JSON.parse(stdout)).toMatchObject({ keys: 10, snapshot: false })
  }
})

test(
  'beside a node of 0.5.0 several backups at once get their snapshots, through any node',
  WITHIN,
  async ({ skip }) => {
    const older = releaseOf('0.5.0').commit
    const why = whyUnavailable(older)
    if (why !== null) skip(why)
    using release = checkOut(older)
    await using cluster = await Cluster.prepare({ nodes: 3, args: ['--partitions', '8', ...SLOW_FAILURE_DETECTION] })
    // The first member would coordinate all snapshots if it knew how.
    cluster.node(0).main = release.main
    await cluster.startNodes(cluster.nodes)
    await cluster.whole(WITHIN.timeout)
    await fill(cluster, 10)
    const backups = [...cluster.nodes, ...cluster.nodes].map(({ url }, at) =>
      runCli(['backup', join(cluster.folder, `backup-${at}`), '--url', url, '--require-snapshot', '--json']),
    )
    for (const { status, stdout, stderr } of await Promise.all(backups)) {
      expect(status, stderr).toBe(0)
      expect(JSON.parse(stdout)).toMatchObject({ keys: 10, snapshot: true })
    }
  },
)

test.for(['0.2.0', '0.7.0'])(
  '%s writes a base, refuses a differential backup, and restores a full one',
  WITHIN,
  async (version, { skip }) => {
    const older = releaseOf(version).commit
    const why = whyUnavailable(older)
    if (why !== null) skip(why)
    using release = checkOut(older)
    const { url } = await servedNode()
    const base = join(scratchDirectory(), 'base')
    const file = `${base}.next`
    await runCli(['put', 'b', 'old', 'value', '--url', url])
    expect(await runCommand(release.main, ['backup', base, '--url', url])).toMatchObject({ status: 0 })
    await runCli(['put', 'b', 'new', 'value', '--url', url])
    const saved = await runCli(['backup', file, '--base', base, '--url', url, '--json'])
    expect(JSON.parse(saved.stdout)).toMatchObject({ keys: 2, changed: 1, gone: 0 })
    const target = (await servedNode()).url
    expect(await runCommand(release.main, ['restore', file, '--url', target])).toMatchObject({ status: 1 })
    expect(await runCommand(release.main, ['import', file, '--bucket', 'b', '--url', target])).toMatchObject({
      status: 2,
    })
    expect(await linesAt(target)).toEqual([''])
    await runCli(['restore', file, '--base', base, '--url', target])
    expect(await linesAt(target)).toEqual(await linesAt(url))

    // This value spans several gzip members.
    await fetch(`${url}/v1/kv/b/large`, { method: 'PUT', body: 'é'.repeat(300_000) })
    expect(await runCli(['backup', `${base}.full`, '--url', url])).toMatchObject({ status: 0 })
    expect(await runCommand(release.main, ['restore', `${base}.full`, '--url', target])).toMatchObject({ status: 0 })
    expect(await linesAt(target)).toEqual(await linesAt(url))
  },
)
