// Runs the Python of docs/guides/other-languages.md against real nodes. Each `print` states its output in a comment.

import { execFile } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { promisify } from 'node:util'
import { expect, test } from 'vitest'
import { SLOW_FAILURE_DETECTION } from '../../../scripts/harness/cluster.ts'
import { connect } from '../../../src/clients/client/index.ts'
import { startCluster } from '../../../src/tools/testing/index.ts'
import { probe } from '../../../scripts/harness/redis-tools.ts'

const PAGE = readFileSync(`${import.meta.dirname}/../../../docs/guides/other-languages.md`, 'utf8')
const CODE = [...PAGE.matchAll(/^```python\n(.*?)^```/gms)].map(([, code]) => code).join('\n')

const BEYOND_THE_PAGE = `
assert get("wishes", "absent") == ([], None)
large = [letter * 700_000 for letter in "ab"]
for value in large: put("wishes", "50% a+b?#/..", value, None)
assert sorted(get("wishes", "50% a+b?#/..")[0]) == large
try: put("missing", "k", 1, None)
except RuntimeError as error: assert "no-such-bucket" in str(error)
else: assert False
`

test('the Python of the guide prints what the page says', { timeout: 120_000 }, async ({ skip }) => {
  if (probe('python3', '--version') === null) skip('python3 is not installed')
  const args = ['--partitions', '8', '--new-buckets', 'refuse', ...SLOW_FAILURE_DETECTION]
  await using cluster = await startCluster({ nodes: 2, args })
  const env = { ...process.env, QUORATE_URL: cluster.urls[0] }
  const { stdout } = await promisify(execFile)('python3', ['-c', CODE + BEYOND_THE_PAGE], { env })
  expect(stdout.trimEnd().split('\n')).toEqual([...CODE.matchAll(/^print\(.* # (.*)$/gm)].map(([, shown]) => shown))
  await using db = await connect(cluster.urls)
  expect(await db.bucket('wishes').get('users/zoë/2030')).toEqual(['eggs', 'milk', 'tea'])
})
