// Checks G13 on a copy of a disk after the run: recovery with a flipped bit or an unreadable file must either report
// corruption or lose nothing. Corruption can be mistaken for a torn tail only in the newest WAL segment. Injected
// faults rarely hit that segment, so this check targets it in half of the seeds.

import { numberOf } from '../../../dynamo/storage/format/file-header.ts'
import type { Storage } from '../../../dynamo/storage/storage.ts'
import { recovered } from '../../evidence/recovered.ts'
import { SeededRandom } from '../../machines/seeded-random.ts'
import type { World } from '../../world.ts'

/** Corrupts one file of one host. Tests of this checker pass their own `recover`. */
export async function checkCorruptionReported(
  { cluster, plan, violations }: World,
  recover: typeof recovered = recovered,
): Promise<void> {
  if (plan.memory || cluster.hosts.length === 0) return
  const random = new SeededRandom(`damage ${plan.seed}`)
  const { name: host, disk } = random.pick(cluster.hosts)
  const image = disk.syncedImage()
  // Recovery does not read value files.
  const files = disk.syncedNames().filter((name) => disk.bytesBeforeLastSync(name) > 0 && !numberOf('values', name))
  const newest = files.findLast((name) => numberOf('segment', name) !== null)
  if (newest === undefined) return
  const file = random.chance(0.5) ? newest : random.pick(files)
  const position = random.integer(0, disk.bytesBeforeLastSync(file))
  const rotten = Buffer.from(image.get(file) as Uint8Array)
  rotten.writeUInt8(rotten.readUInt8(position) ^ (1 << random.integer(0, 8)), position)

  const whole = await recover(image)
  const judge = (over: string, after: Storage): void => {
    violations.judges('G13 recovery from corruption')
    if (after.recovery.corrupted.length > 0 || after.recovery.isNew) return
    const lacking = whole.partitions().filter((id) => !whole.clockOf(id).isSubsetOf(after.clockOf(id)))
    if (lacking.length > 0)
      violations.add(
        'G13',
        `${host} would start over ${over} without reporting corruption, and lack writes of partitions ${lacking.join()}`,
      )
  }
  judge(`a flipped bit at ${file}@${position}`, await recover(new Map(image).set(file, rotten)))
  judge(`an unreadable ${file}`, await recover(image, file))
}
