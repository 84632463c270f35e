// What a disk does when its files leave its directory, and which changes it tolerates.

import { execFileSync } from 'node:child_process'
import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { expect, onTestFinished, test, vi } from 'vitest'
import { DisplacedError } from '../../../src/server/io/directory-guard.ts'
import { TICK_MS } from '../../../src/server/io/disk-watchdog.ts'
import { FileDisk } from '../../../src/server/io/file-disk.ts'
import { scratchDirectory } from '../../tools/cli/started-node.ts'

const LOG = 'log-00000002'
const CLOSED = ['manifest', 'log-00000001', 'checkpoint-00000001', 'values-00000001', 'quarantine-log-00000000']

async function watchedDisk() {
  vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval'] })
  const cwd = scratchDirectory()
  const path = join(cwd, 'data')
  const disk = await FileDisk.open(path)
  const publish = async (name: string): Promise<void> => {
    await (await disk.open(`${name}.tmp`, 'create')).close()
    await disk.rename(`${name}.tmp`, name)
  }
  for (const name of CLOSED) await publish(name)
  const log = await disk.open(LOG, 'create-log')
  const reports: string[] = []
  disk.watch({ onDisplaced: ({ message }) => reports.push(message), onHungChange: () => {} })
  onTestFinished(async () => {
    await log.close()
    await disk.close()
    vi.useRealTimers()
  })
  const shell = (script: string): unknown => execFileSync('sh', ['-ec', script], { cwd })
  return { path, disk, log, reports, publish, shell }
}

test.for([
  ['rm -r data', 'the directory is gone'],
  ['mv data old', 'the directory is gone'],
  ['mv data old; mkdir data; ln old/* data', 'the directory was replaced'],
  ['rm data/*', 'manifest is gone'],
  ['rm data/checkpoint-*', 'checkpoint-00000001 is gone'],
  ['mv data/log-00000001 .', 'log-00000001 is gone'],
  [`cp data/${LOG} .; mv ${LOG} data`, `${LOG} was replaced`],
] as const)('after "%s" it reports that %s, and writes no more', async ([script, finding]) => {
  const { log, reports, shell } = await watchedDisk()
  shell(script)
  vi.advanceTimersByTime(TICK_MS)
  while (reports.length === 0) await delay(5)
  expect(reports).toEqual([expect.stringContaining(finding)])
  await expect(log.append([Buffer.of(1)])).rejects.toThrow(DisplacedError)
})

test.for<[string, (disk: FileDisk) => Promise<unknown>]>([
  ['removes', (disk) => disk.remove('checkpoint-00000001')],
  ['renames', (disk) => disk.rename('checkpoint-00000001', 'manifest')],
  ['creates', (disk) => disk.open('manifest.tmp', 'create')],
  ['rewrites', (disk) => disk.rewrite(LOG, 0, Buffer.of(1))],
  ['misses', (disk) => disk.open('values-00000002', 'existing')],
])('it %s no file in a directory that has just taken the place of its own', async ([, operation]) => {
  const { path, disk, shell } = await watchedDisk()
  shell('mv data old; mkdir data; cp old/* data')
  await expect(operation(disk)).rejects.toThrow(DisplacedError)
  expect(readdirSync(path).sort()).toEqual([...CLOSED, LOG].sort())
})

test('its own changes during a check, and the loss of files that recovery does not need, are not reported', async () => {
  const { disk, reports, publish, shell } = await watchedDisk()
  shell('rm data/values-* data/quarantine-*; touch data/notes data/manifest')
  for (let number = 10; number < 60; number++) {
    const segment = await disk.open(`log-${number}`, 'create-log')
    vi.advanceTimersByTime(TICK_MS)
    await segment.close()
    await Promise.all([disk.remove(`log-${number}`), publish('manifest')])
  }
  expect(reports).toEqual([])
})
