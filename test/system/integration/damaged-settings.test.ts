// Follows the advice after damage to the bucket settings in a sole member's checkpoint, in every mode.

import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { startCluster } from '../../../src/tools/testing/index.ts'
import { type Ran, runCli, saying } from '../../tools/cli/fake-node.ts'
import { configure, keyUrl, send } from './stored-values.ts'

const WITHIN = { timeout: 240_000 }
const MODES = ['lww', 'atomic', 'counter', 'set', 'map']
const UPDATES: Readonly<Record<string, readonly [string, object]>> = {
  counter: ['increment', { by: 7 }],
  set: ['update', { add: ['red'] }],
  map: ['update', { set: { tea: 1 } }],
}

test('every key returns in its mode, after the loss of one copy of the settings and of both', async () => {
  const cluster = await startCluster({ nodes: 1, timeoutMs: WITHIN.timeout })
  onTestFinished(() => cluster.stop())
  const { url, dataDirectory } = cluster.node(0)
  const backup = join(cluster.directory, 'nightly')
  const cli = (...words: string[]): Promise<Ran> => runCli([...words, '--url', url])
  const succeed = async (...words: string[]): Promise<void> => {
    const { status, stderr } = await cli(...words)
    expect(status, stderr).toBe(0)
  }
  const urls: string[] = []
  const write = async (buckets: readonly string[], key: string): Promise<void> => {
    for (const bucket of buckets) {
      const at = keyUrl(url, bucket, key)
      const [operation, body] = UPDATES[bucket] ?? []
      const update = { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) }
      await (operation ? fetch(`${at}/${operation}`, update) : send('PUT', at, key))
      urls.push(at)
    }
  }
  const readAll = (): Promise<string[]> => Promise.all(urls.map((at) => send('GET', at)))
  const damageAndStart = async (files: RegExp): Promise<void> => {
    await cluster.kill(0, 'SIGTERM')
    for (const name of readdirSync(dataDirectory).filter((one) => files.test(one))) {
      const file = join(dataDirectory, name)
      writeFileSync(file, readFileSync(file, 'latin1').replaceAll('"conflict"', '"Conflict"'), 'latin1')
    }
    const refusal = await cluster.restart(0).then(() => 'started', String)
    await cluster.restart(0, {
      args: [`--accept-loss=${/--accept-loss (d\w+)(?![^]*--accept-loss d)/.exec(refusal)?.[1]}`],
    })
  }

  for (const conflict of MODES) await configure(url, conflict, { conflict, n: 1 })
  await write([...MODES, 'plain'], 'saved')
  await succeed('backup', backup)
  await succeed('repair', '--compact')
  await write([...MODES, 'plain'], 'unsaved')
  const values = await readAll()
  const buckets = await send('GET', `${url}/v1/buckets`)
  await damageAndStart(/^checkpoint-/)
  expect(await send('GET', `${url}/v1/buckets`)).toBe(buckets)
  await succeed('restore', backup)
  await succeed('repair', '--accept-loss')
  expect(await readAll()).toEqual(values)

  await configure(url, 'newer', { conflict: 'atomic' })
  // The first unsaved keys now share a checkpoint block with the settings, so the next damage takes them.
  urls.splice(urls.length / 2)
  await write([...MODES, 'plain', 'newer'], 'later')
  const laterValues = await readAll()
  await damageAndStart(/^(checkpoint-|log-|manifest)/)
  for (const at of [...urls, `${url}/v1/kv/atomic?values=true&salvage=true`])
    expect(await (await fetch(at)).json(), at).toMatchObject({ status: 503, detail: saying('quorate restore FILE') })
  expect(await cli('restore', backup, '--dry-run')).toMatchObject({ status: 1, stderr: saying('without --dry-run') })
  for (const [bucket, wrong] of Object.entries({ set: 'map', map: 'set', counter: 'set', atomic: 'siblings' }))
    expect((await cli('bucket', bucket, `conflict=${wrong}`)).stderr).toContain('were not stored with')
  await succeed('restore', backup)
  expect((await cli('cluster')).stderr).toMatch(/"newer"[^]*conflict=MODE/)
  await succeed('bucket', 'newer', 'conflict=atomic')
  await succeed('repair', '--accept-loss')
  expect(await readAll()).toEqual(laterValues)
  expect((await cli('cluster')).stderr).not.toMatch(/damage/i)
})
