// The descriptor budget, and what keeps working if descriptors run out anyway.

import { execFile } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect, onTestFinished, test } from 'vitest'
import { descriptorBudget } from '../../../src/server/io/descriptor-budget.ts'

test.each([128, 256, 1024, 4096, 10_240, 65_536])('connections leave a reserve under a limit of %i', (limit) => {
  const { clientConnectionsMax, peerConnectionsMax, openValueFilesMax } = descriptorBudget(
    { limit, open: 25 },
    10_000,
    33,
  )
  expect(25 + clientConnectionsMax + 33 + 2 * peerConnectionsMax + openValueFilesMax).toBeLessThanOrEqual(limit - 24)
  expect(clientConnectionsMax).toBeGreaterThan(peerConnectionsMax)
})

test('without a limit the defaults apply, and under a tiny one some connections are still tried', () => {
  const budgetFor = (limit: number): object => descriptorBudget({ limit, open: 25 }, 10_000, 33)
  expect(budgetFor(Infinity)).toEqual({
    clientConnectionsMax: 10_000,
    peerConnectionsMax: 4096,
    openValueFilesMax: 2048,
  })
  expect(budgetFor(40)).toEqual({ clientConnectionsMax: 4, peerConnectionsMax: 4, openValueFilesMax: 8 })
})

test('with no descriptor free, memory is still measured and the disk waits for one', async () => {
  const data = mkdtempSync(join(tmpdir(), 'quorate-descriptors-'))
  onTestFinished(() => rmSync(data, { recursive: true }))
  const io = new URL('../../../src/server/io/', import.meta.url).href
  const script = `import { closeSync, openSync } from 'node:fs'
    import { FileDisk } from '${io}file-disk.ts'
    import { memoryUsage } from '${io}../../support/telemetry/process-memory.ts'
    const disk = await FileDisk.open(process.argv[1])
    const before = memoryUsage()
    const taken = []
    try { for (;;) taken.push(openSync('/dev/null')) } catch {}
    const held = Buffer.alloc(64 << 20, 1)
    const during = memoryUsage()
    const opened = disk.open('log', 'create-log')
    const listed = disk.list()
    setTimeout(() => taken.forEach((fd) => closeSync(fd)), 120)
    await (await opened).close()
    await listed
    const grown = ['rss', 'arrayBuffers'].map((field) => during[field] - before[field] > held.length / 2)
    console.log(JSON.stringify({ grown, files: await disk.list() }))
    await disk.close()`
  const command = ['-c', 'ulimit -n 128; exec "$@"', 'sh', process.execPath, '--input-type=module', '-e', script, data]
  const { stdout } = await promisify(execFile)('sh', command)
  expect(JSON.parse(stdout)).toEqual({ grown: [true, true], files: ['log'] })
})
