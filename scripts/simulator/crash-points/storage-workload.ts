// Crashes a storage script at a chosen disk operation and checks recovery. The recovered state must be one that
// existed, and no older than the last acknowledged one. Recovery must report no corruption and leave no stray files,
// every reference must lead to its value, and the storage must keep working.

import type { Storage } from '../../../src/dynamo/storage/storage.ts'
import { describeError } from '../../../src/simulator/reports/describe.ts'
import { crashEffectOf, variantsAt } from './crash-effect.ts'
import { contentOf, differenceOf } from './content.ts'
import { type CrashPoint, type Moment, nameOf, type Baseline, type Workload } from './points.ts'
import { ScriptStage, type StorageScript } from './storage-script.ts'
import { findLostValue, findWrongFormat } from './value-script.ts'

/** In simulated time. The scripts take a few hundred milliseconds. */
const TIMEOUT_MS = 600_000
/** The approximate number of disk operations in a start. A second crash happens at one of them. */
const START_OPERATIONS = 45
const PARTITION = 77

export class StorageWorkload implements Workload {
  readonly name: string
  readonly #script: StorageScript

  constructor(script: StorageScript) {
    this.name = script.name
    this.#script = script
  }

  async baseline(): Promise<Baseline> {
    const contents: string[] = []
    const stage = new ScriptStage(this.#script, contents)
    await stage.time.runToCompletion(this.#script.run(stage), TIMEOUT_MS)
    const count = (what: RegExp): number => stage.operations.filter((operation) => what.test(operation)).length
    return {
      operations: stage.operations,
      metrics: {
        changes: stage.made,
        checkpoints: stage.checkpoints,
        writes: count(/^append/),
        'syncs of the directory': count(/^sync-directory/),
        reads: count(/^read/),
        ...(stage.moved.spilled > 0 && {
          'bytes spilled': stage.moved.spilled,
          'bytes compacted': stage.moved.compacted,
          'value files removed': count(/^remove values-/),
        }),
      },
      variantsAt: (operation: number, moment: Moment) => variantsAt(stage.operations[operation - 1] ?? '', moment),
      judge: (point) => this.#judge(point, contents).catch(describeError),
    }
  }

  async #judge(point: CrashPoint, contents: readonly string[]): Promise<string | null> {
    const stage = new ScriptStage(this.#script, null)
    const { time, disk } = stage
    let isDead = false
    let isOver = false
    const hook = (what: string): void => {
      if (stage.operations.length !== point.operation || isDead) return
      isDead = true
      stage.crash('nothing')
      const random = stage.random.fork(nameOf(point))
      crashEffectOf(point.variant).leave(disk, random, what)
    }
    disk.beforeOperation = (what): void => {
      stage.operations.push(what)
      if (point.moment === 'before') hook(what)
    }
    if (point.moment === 'after') disk.afterOperation = hook
    void this.#script.run(stage).then(() => {
      isOver = true
    })
    await time.runUntilCondition(() => isDead || isOver, TIMEOUT_MS)
    disk.beforeOperation = null
    disk.afterOperation = null
    if (!isDead) return `the script has no operation ${point.operation}`
    await this.#crashAgain(stage, point)
    return this.#resume(stage, contents)
  }

  async #crashAgain(stage: ScriptStage, point: CrashPoint): Promise<void> {
    const { twice, leave } = crashEffectOf(point.variant)
    if (!twice) return
    const random = stage.random.fork(`${nameOf(point)} again`)
    let left = random.integer(1, START_OPERATIONS)
    let isDead = false
    let isOver = false
    const end = (): void => {
      isOver = true
    }
    stage.disk.beforeOperation = (what): void => {
      if (isDead || --left > 0) return
      isDead = true
      stage.crash('nothing')
      leave(stage.disk, random, what)
    }
    // The second crash may also hit the close.
    const run = stage.start().then((storage) => storage.close())
    run.then(end, end)
    await stage.time.runUntilCondition(() => isDead || isOver, TIMEOUT_MS)
    stage.disk.beforeOperation = null
    stage.crash('nothing')
    if (!isDead) await run
  }

  async #resume(stage: ScriptStage, contents: readonly string[]): Promise<string | null> {
    const { time } = stage
    const image = stage.disk.image()
    const storage = await time.runToCompletion(stage.start(), TIMEOUT_MS)
    const found = contentOf(storage)
    // The last change may have been made and not been counted yet.
    const index = contents.lastIndexOf(found, stage.made)
    if (stage.promised >= 0 && index < stage.promised) {
      const wanted = contents[stage.promised] ?? ''
      const what = index < 0 ? 'a state that never existed' : `state ${index}, though ${stage.promised} was promised`
      return `${what}: ${differenceOf(found, wanted)}`
    }
    if (stage.promised < 0 && found !== '') return `a storage that was never open holds ${differenceOf(found, '')}`
    if (stage.identity !== null && storage.identity !== stage.identity) return 'the storage identity changed'
    const wrong =
      recoveryProblem(stage, storage) ??
      findWrongFormat(image, storage, stage.operations) ??
      (await time.runToCompletion(findLostValue(storage), TIMEOUT_MS))
    if (wrong !== null) return wrong
    await time.runToCompletion(work(storage), TIMEOUT_MS)
    const expected = contentOf(storage)
    await time.runToCompletion(storage.close(), TIMEOUT_MS)
    stage.crash('nothing')
    const again = await time.runToCompletion(stage.start(), TIMEOUT_MS)
    if (!again.recovery.wasClean) return 'the start after a clean close reports an unclean shutdown'
    const after = contentOf(again)
    if (after !== expected) return `after more writes and a restart: ${differenceOf(after, expected)}`
    const late = recoveryProblem(stage, again) ?? (await time.runToCompletion(findLostValue(again), TIMEOUT_MS))
    stage.crash('nothing')
    return late && `after more writes and a restart: ${late}`
  }
}

function recoveryProblem({ disk }: ScriptStage, { recovery }: Storage): string | null {
  const [corruption] = recovery.corrupted
  if (corruption) return `corruption is reported: ${corruption.file} at ${corruption.offset}: ${corruption.what}`
  const odd = [...disk.image().keys()].filter((name) => name.endsWith('.tmp') || name.startsWith('quarantine-'))
  return odd.length > 0 ? `${odd.join()} left over` : null
}

/** Writes, overwrites and deletes until there was a checkpoint. */
async function work(storage: Storage): Promise<void> {
  const before = storage.status.stats.checkpoints
  for (let i = 0; i < 4 || storage.status.stats.checkpoints === before; i++) {
    if (i > 400) throw new Error('the storage no longer writes checkpoints')
    await storage.synced(storage.putRecord(PARTITION, 'after', `k${i % 3}`, Buffer.alloc(9000, i), []))
    if (i % 3 === 2) await storage.synced(storage.putRecord(PARTITION, 'after', 'k1', null, []))
  }
}
