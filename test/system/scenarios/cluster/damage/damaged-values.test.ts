// Copies of a value on disk are damaged while the replicas disagree about that value.

import { expect, test, vi } from 'vitest'
import { isExpiryMarker } from '../../../../../src/core/causality/expiry-marker.ts'
import { refOf } from '../../../../../src/core/causality/value-ref.ts'
import { ExpiryRecorder } from '../../../../../src/dynamo/coordinator/write/expiry-recorder.ts'
import type { Host } from '../../../../../src/simulator/simulated-cluster.ts'
import { versionsIn } from '../../../../../src/simulator/evidence/stored-values.ts'
import { valuesName } from '../../../../../src/dynamo/storage/format/file-header.ts'
import { Scenario } from '../scenario.ts'

test('a damaged value becomes an expiry marker like its other copies, and does not count as unreadable', async () => {
  // The feed keeps the markers from being purged, as long as no tombstone records the expiry.
  vi.spyOn(ExpiryRecorder.prototype, 'record').mockImplementation((_plan, read) => read)
  const scenario = await Scenario.begin({ nodes: 3, bucket: { conflict: 'lww', values: 'disk', changesSeconds: 3600 } })
  const { r0, r1, r2 } = scenario
  const versionAt = (host: Host) => [...versionsIn(host.node!.components!.storage)][0]!.version
  const { replica, storage } = r2.node!.components!
  vi.spyOn(replica.maintenance, 'prune').mockReturnValue({ purged: 0, isWaiting: false, againAtMs: Infinity })
  await scenario.write(r0, 'v'.repeat(500), { w: 'all', ttlMs: 3000 })
  await scenario.until(() => [r0, r1].every((host) => isExpiryMarker(versionAt(host))))
  const { file, offset } = refOf(versionAt(r2))!
  r2.disk.rotValue(valuesName(file), offset)
  storage.values!.repairSoon(true)
  await scenario.until(() => storage.values!.stats.files === 0)
  expect(isExpiryMarker(versionAt(r2))).toBe(true)
  expect(storage.values!.stats.unreadable).toBe(0)
})

test('a replica that has missed a write learns that its value is lost, and not that it was deleted', async () => {
  const repairOptions = { handoff: false, readRepair: false }
  const scenario = await Scenario.begin({ nodes: 3, bucket: { conflict: 'lww', values: 'disk' }, repairOptions })
  const { cluster, r0, r1, r2 } = scenario
  const versionsAt = (host: Host) => [...versionsIn(host.node!.components!.storage)].map(({ version }) => version)
  await scenario.kill(r2)
  await scenario.write(r0, 'v'.repeat(500))
  await scenario.until(() => [r0, r1].every((host) => refOf(versionsAt(host)[0]!)))
  for (const host of [r0, r1]) {
    const { file, offset } = refOf(versionsAt(host)[0]!)!
    host.disk.rotValue(valuesName(file), offset)
  }
  await scenario.restart(r2)
  await cluster.time.runFor(10_000)
  expect(versionsAt(r2)).toHaveLength(1)
  expect(await scenario.get(r2, { r: 'all' })).toMatchObject({ type: 'value-lost' })
})
