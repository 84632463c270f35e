// The states in which a crash can leave a disk: everything written (a kill), part of the write in progress, or whatever
// survives a power cut. The same point and variant always leave the same bytes.

import type { SeededRandom } from '../../../src/simulator/machines/seeded-random.ts'
import type { SimulatedDisk } from '../../../src/simulator/machines/simulated-disk.ts'
import type { Moment } from './points.ts'

interface CrashEffect {
  /** Whether the next start also crashes, in the same way, at a random disk operation. */
  readonly twice: boolean
  leave(disk: SimulatedDisk, random: SeededRandom, operation: string): void
}

function none(): void {}

const powerCut: CrashEffect = { twice: false, leave: (disk, random) => disk.powerCut(random) }
const anyOrder: CrashEffect = { twice: false, leave: (disk, random) => disk.powerCut(random, true) }

const CRASH_EFFECTS: ReadonlyMap<string, CrashEffect> = new Map<string, CrashEffect>([
  ['killed', { twice: false, leave: none }],
  ['killed-mid-write', { twice: false, leave: cutWrite }],
  ['killed-twice', { twice: true, leave: none }],
  ['power-least', { twice: false, leave: (disk) => disk.restore(disk.syncedImage()) }],
  ['power-1', powerCut],
  ['power-2', powerCut],
  ['power-3', powerCut],
  ['power-any-order-1', anyOrder],
  ['power-any-order-2', anyOrder],
  ['power-twice', { twice: true, leave: (disk, random) => disk.powerCut(random) }],
])

const WRITE = /^append(?:-synced)? (\d+) (.+)$/

export function variantsAt(operation: string, moment: Moment): readonly string[] {
  const cuts = moment === 'before' && WRITE.test(operation)
  return [...CRASH_EFFECTS.keys()].filter((name) => cuts || name !== 'killed-mid-write')
}

export function crashEffectOf(variant: string): CrashEffect {
  const crashEffect = CRASH_EFFECTS.get(variant)
  if (!crashEffect) throw new RangeError(`no variant ${variant}; there are: ${[...CRASH_EFFECTS.keys()].join(', ')}`)
  return crashEffect
}

/**
 * SIGKILL can arrive between two pages of one write. In a WAL segment, zeros from preallocated space may follow the
 * partial write.
 */
function cutWrite(disk: SimulatedDisk, random: SeededRandom, operation: string): void {
  const [, length = '0', name = ''] = WRITE.exec(operation) ?? []
  const image = new Map(disk.image())
  const bytes = image.get(name)
  if (!bytes) return
  const before = bytes.length - Number(length)
  const kept = bytes.subarray(0, before + random.integer(0, Number(length)))
  const hasSpace = operation.startsWith('append-synced') && before > 0
  image.set(name, Buffer.concat([kept, Buffer.alloc(hasSpace ? random.pick([0, 0, 300]) : 0)]))
  disk.restore(image)
}
