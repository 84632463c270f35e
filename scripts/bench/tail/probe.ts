// Preloaded into each node of the tail benchmark. It notes when each kind of background work runs, and answers any
// message on the IPC channel with the periods since the last one.

import { FileDisk } from '../../../src/server/io/file-disk.ts'
import { AntiEntropy } from '../../../src/dynamo/repair/anti-entropy.ts'
import { TombstoneGc } from '../../../src/dynamo/repair/tombstone-gc.ts'
import { CheckpointScheduler } from '../../../src/dynamo/storage/checkpoints/checkpoint-scheduler.ts'
import { Segments } from '../../../src/dynamo/storage/wal/segments.ts'
import { machineMs, type Period, type Work } from './periods.ts'

const ended: Period[] = []
const running = new Map<Work, number>()

function note(work: Work, isRunning: boolean): void {
  const from = running.get(work)
  if (isRunning === (from !== undefined)) return
  if (from === undefined) return void running.set(work, machineMs())
  running.delete(work)
  ended.push({ work, from, to: machineMs() })
}

/** Calls `observe` after each call of a method. */
function after<Target extends object>(
  target: Target,
  name: keyof Target,
  observe: (call: { self: Target; args: unknown[]; result: unknown }) => void,
): void {
  const method = target[name] as (...args: unknown[]) => unknown
  const observed = function (this: Target, ...args: unknown[]): unknown {
    const result = method.apply(this, args)
    observe({ self: this, args, result })
    return result
  }
  Object.assign(target, { [name]: observed })
}

function during(work: Work, promise: unknown): void {
  note(work, true)
  void Promise.allSettled([promise]).then(() => note(work, false))
}

after(TombstoneGc.prototype, 'pass', ({ result }) => during('tombstone GC', result))
after(AntiEntropy.prototype, 'round', ({ result }) => during('anti-entropy', result))
after(CheckpointScheduler.prototype, 'consider', ({ self }) => note('checkpoints', self.isBusy))
after(FileDisk.prototype, 'open', ({ args: [, mode] }) => mode === 'create-log' && note('WAL rotation', true))
after(Segments.prototype, 'switchTo', () => note('WAL rotation', false))

process.on('message', () => {
  // The first segment of a run replaces no other, so its period has no end.
  running.delete('WAL rotation')
  const open = [...running].map(([work, from]) => ({ work, from, to: machineMs() }))
  process.send?.([...ended.splice(0), ...open])
})
