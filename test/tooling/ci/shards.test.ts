// The shards of the GitHub workflow together run every test file exactly once.

import { globSync, readFileSync } from 'node:fs'
import { join, relative } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { createVitest } from 'vitest/node'
import { parse } from 'yaml'
import { PROJECT } from '../../../scripts/check/process.ts'

const read = (path: string): string => readFileSync(join(PROJECT, path), 'utf8')
const { jobs } = parse(read('.github/workflows/ci.yml')) as {
  jobs: { test: { strategy: { matrix: { shard: number[] } } } }
}
const { matrix } = jobs.test.strategy
/** `strategy.job-total`, which the workflow passes as the number of shards. */
const jobCount = Object.values(matrix).reduce((count, { length }) => count * length, 1)

test('each test file is in exactly one shard', async () => {
  const config = join(PROJECT, 'test/vitest.config.ts')
  const vitest = await createVitest({ config, watch: false })
  onTestFinished(() => vitest.close())
  const all = await vitest.globTestSpecifications()
  const files: string[] = []
  for (const index of matrix.shard) {
    vitest.config.shard = { index, count: jobCount }
    const shard = await new vitest.config.sequence.sequencer(vitest).shard(all)
    files.push(...shard.map(({ moduleId }) => relative(PROJECT, moduleId)))
  }
  expect(files.sort()).toEqual(globSync('test/**/*.test.ts', { cwd: PROJECT }).sort())
})
