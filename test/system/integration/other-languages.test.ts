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
assert get("wishes", "absent") == ([], {})
large = [letter * 700_000 for letter in "ab"]
for value in large: put("wishes", "50% a+b?#/..", value, {})
assert sorted(get("wishes", "50% a+b?#/..")[0]) == large
try: put("missing", "k", 1, {})
except RuntimeError as error: assert "no-such-bucket" in str(error)
else: assert False

assert get("wishes", key)[1]["quorate-expires"] == kept["quorate-expires"]
import time
request("PUT", "/v1/buckets/brief", b'{"conflict": "siblings", "ttlSeconds": 600}')
for ttls in (["2h", "1h"], ["1h", "none"], ["none"]):
    name = "+".join(ttls)
    for at, ttl in enumerate(ttls):
        put("brief", name, at, {"Quorate-TTL": ttl, "Quorate-Meta-Owner": f"zoë {at}".encode()})
        time.sleep(0.002)  # Gives the siblings different timestamps.
    put("brief", name, 9, get("brief", name)[1])
`

test('the Python of the guide prints what the page says', async ({ skip }) => {
  if (probe('python3', '--version') === null) skip('python3 is not installed')
  const args = ['--partitions', '8', '--new-buckets', 'refuse', ...SLOW_FAILURE_DETECTION]
  await using cluster = await startCluster({ nodes: 2, args })
  const env = { ...process.env, QUORATE_URL: cluster.urls[0] }
  const { stdout } = await promisify(execFile)('python3', ['-c', CODE + BEYOND_THE_PAGE], { env })
  expect(stdout.trimEnd().split('\n')).toEqual([...CODE.matchAll(/^print\(.* # (.*)$/gm)].map(([, shown]) => shown))
  await using db = await connect(cluster.urls)
  expect(await db.bucket('wishes').get('users/zoë/2030')).toEqual(['eggs', 'milk', 'tea'])
  const merged = (key: string) => db.bucket('brief').getEntry(key)
  const { expiresAt, meta, siblings } = await merged('2h+1h')
  expect([meta, siblings.length]).toEqual([{ owner: 'zoë 1' }, 1])
  expect(Number(expiresAt) - Date.now()).toBeGreaterThan(3_600_000)
  expect(await merged('1h+none')).toMatchObject({ value: 9, expiresAt: null })
  expect(await merged('none')).toMatchObject({ value: 9, expiresAt: null, meta: { owner: 'zoë 0' } })
})
