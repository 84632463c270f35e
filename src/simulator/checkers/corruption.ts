// G13 on copies of what a run has left on a disk: a start over a flipped bit, or over a file that can not be read, says so or lacks nothing.
// Of the faults few come to the newest segment, where alone damage can pass for a torn tail; here every second seed does. Reads only.

import { numberOf } from '../../storage/file-header.ts'
import type { Storage } from '../../storage/storage.ts'
import { recovered } from '../recovered.ts'
import { SeededRandom } from '../seeded-random.ts'
import type { World } from '../world.ts'

/** Of one file of one host. `recover`: for tests of this check. */
export async function checkCorruptionReported(
  { cluster, plan, violations }: World,
  recover: typeof recovered = recovered,
): Promise<void> {
  if (plan.memory || cluster.hosts.length === 0) return
  const random = new SeededRandom(`damage ${plan.seed}`)
  const { name: host, disk } = random.pick(cluster.hosts)
  const image = disk.syncedImage()
  const files = disk.syncedNames().filter((name) => disk.bytesBeforeLastSync(name) > 0)
  const newest = files.findLast((name) => numberOf('segment', name) !== null)
  if (newest === undefined) return
  const file = random.chance(0.5) ? newest : random.pick(files)
  const position = random.integer(0, disk.bytesBeforeLastSync(file))
  const rotten = Buffer.from(image.get(file) as Uint8Array)
  rotten.writeUInt8(rotten.readUInt8(position) ^ (1 << random.integer(0, 8)), position)

  const whole = await recover(image)
  const judge = (over: string, after: Storage): void => {
    if (after.recovery.corrupted.length > 0 || after.recovery.isNew) return
    const lacking = whole.partitions().filter((id) => !whole.clockOf(id).isSubsetOf(after.clockOf(id)))
    if (lacking.length > 0)
      violations.add('G13', `${host} would start over ${over} without a word, and lack writes of ${lacking.join()}`)
  }
  judge(`a flipped bit at ${file}@${position}`, await recover(new Map(image).set(file, rotten)))
  judge(`an unreadable ${file}`, await recover(image, file))
}
