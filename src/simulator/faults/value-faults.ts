// Faults for values on disk: a flipped bit in a value file, a deleted file, slow files and a change of a bucket's `values`
// setting. Damage destroys no record, so `losses.ts` does not limit it, and it may hit every copy of a value.

import { formatDot } from '../../core/causality/dot.ts'
import { refOf, type ValueRef } from '../../core/causality/value-ref.ts'
import { valuesName } from '../../dynamo/storage/format/file-header.ts'
import { storageOf } from '../evidence/holdings.ts'
import type { Host } from '../simulated-cluster.ts'
import { bytesAt, versionsIn } from '../evidence/stored-values.ts'
import { mayHaveValuesOnDisk, PLACES } from '../plans/value-plan.ts'
import { updateBucket } from './bucket-faults.ts'
import type { FaultContext } from './fault-context.ts'

interface Copy {
  readonly host: Host
  /** The key and the dot. */
  readonly value: string
  readonly ref: ValueRef
}

export function rot(context: FaultContext, durationMs: number): Promise<void> {
  const { random } = context
  return damage(context, 'value-rot', durationMs, ({ host, ref }) =>
    host.disk.rotValue(valuesName(ref.file), ref.offset + random.integer(0, ref.length)),
  )
}

export function loseFile(context: FaultContext, durationMs: number): Promise<void> {
  return damage(context, 'value-file-loss', durationMs, ({ host, ref }) => host.disk.loseValues(valuesName(ref.file)))
}

/** Damages one, two or all of a value's copies on disk. One of their hosts may be killed first. */
async function damage(
  context: FaultContext,
  kind: 'value-rot' | 'value-file-loss',
  ms: number,
  hit: (copy: Copy) => void,
): Promise<void> {
  const { random, world, operator } = context
  const copies = world.cluster.hosts.flatMap(intactCopiesOn)
  if (copies.length === 0) return
  const { value } = random.pick(copies)
  const chosen = random.shuffle(copies.filter((copy) => copy.value === value)).slice(0, random.pick([1, 1, 2, 9, 9]))
  const { host } = chosen[0] as Copy
  const isKilled = random.chance(0.3) && host.serving && !operator.keepsDown(host)
  const places = chosen.map((copy) => `${copy.host.name} ${valuesName(copy.ref.file)}`)
  context.note(kind, `${value} at ${places.join(', ')}`)
  if (isKilled) context.end(host, 'reset', false)
  for (const copy of chosen) hit(copy)
  if (isKilled) await operator.backAfter(host, ms)
}

export function place(context: FaultContext): Promise<void> {
  const { random, world } = context
  const through = context.victim()
  const buckets = world.plan.buckets.filter(mayHaveValuesOnDisk)
  if (!through?.node || buckets.length === 0) return Promise.resolve()
  const { name } = random.pick(buckets)
  const values = random.pick(PLACES)
  context.note('value-placement', `${name} to ${values} through ${through.name}`)
  updateBucket(world, through.node, name, { values })
  return Promise.resolve()
}

function intactCopiesOn(host: Host): Copy[] {
  const storage = storageOf(host)
  return [...(storage ? versionsIn(storage) : [])].flatMap(({ bucket, key, version }) => {
    const ref = refOf(version)
    if (ref === null || bytesAt(host.disk, ref) === null || !host.disk.names().includes(valuesName(ref.file))) return []
    return { host, value: `${bucket}/${key} ${formatDot(version.dot)}`, ref }
  })
}
