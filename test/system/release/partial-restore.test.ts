// The backups of every release can be restored in part, and a prune brings a cluster back to exactly their records.

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, onTestFinished, test, vi } from 'vitest'
import type { Fixture } from '../../../scripts/release/fixture.ts'
import { recordingOf, releaseOf, releases } from '../../../scripts/release/releases.ts'
import { runCli } from '../../tools/cli/fake-node.ts'
import { scratchDirectory } from '../../tools/cli/started-node.ts'
import { readBackup } from '../../tools/transfer/backups.ts'
import { servedNode } from '../../tools/transfer/served-node.ts'
import { keyUrl, send } from '../integration/stored-values.ts'
import { IS_RELEASE } from '../../suites.ts'

// Release 0.1.0 has no backups. CI takes the first that has them, and the latest.
test.each(IS_RELEASE ? releases().slice(1) : [releaseOf('0.2.0'), releaseOf()])(
  'the backup of $version is restored in part and exactly',
  async ({ commit, featureLevel }) => {
    const file = join(recordingOf(commit), 'cluster.backup')
    const { recordedAtMs } = JSON.parse(readFileSync(file.replace(/backup$/, 'json'), 'utf8')) as Fixture
    const shiftedMs = recordedAtMs + 3_600_000
    const startedAt = performance.now()
    const clock = vi.spyOn(Date, 'now').mockImplementation(() => shiftedMs + Math.floor(performance.now() - startedAt))
    onTestFinished(() => clock.mockRestore())
    const { url } = await servedNode()
    const cli = async (...words: string[]): Promise<object> => {
      const { status, stdout, stderr } = await runCli([...words, '--url', url, '--json'])
      expect(status, stderr).toBe(0)
      return { ...(JSON.parse(stdout) as object), warnsOfAge: stderr.includes('before release 0.5.0') }
    }
    const saved = readBackup(file)
    // A full cache evicts some of what is restored.
    saved.delete('crowded')
    for (const records of saved.values())
      for (const [key, { expiresAt }] of records) if (Date.parse(String(expiresAt)) < shiftedMs) records.delete(key)
    const buckets = [...saved.keys()].map((name) => `--bucket=${name}`)
    await cli('restore', file, ...buckets)

    const keys = [...saved.get('latest')!.keys()]
    const [changed = '', lost = ''] = keys
    for (const key of [changed, 'added']) await send('PUT', keyUrl(url, 'latest', key), 'new')
    await send('DELETE', keyUrl(url, 'latest', lost))
    for (const flag of ['--dry-run', '--yes'])
      expect(await cli('restore', file, ...buckets, '--overwrite', '--prune', flag)).toMatchObject({
        created: 1,
        replaced: 1,
        deleted: 1,
        warnsOfAge: featureLevel < 4,
      })
    await cli('restore', file, '--bucket=latest', '--into=part', `--prefix=${changed}`)
    saved.set('part', new Map([...saved.get('latest')!].filter(([key]) => key.startsWith(changed))))

    const again = join(scratchDirectory(), 'backup')
    await cli('backup', again)
    expect(readBackup(again)).toEqual(saved)
  },
)
