// Preloaded into a node with `node --import`. It wraps the storage methods to log each durable step of a membership
// change, and kills the process at the step that the scenario orders. This hits the exact moment without test hooks in
// the production code. `durable-steps.ts` is the scenario's side.

import { appendFileSync, readFileSync } from 'node:fs'
import { MemberTable } from '../../src/core/membership/member-table.ts'
import { HintStore } from '../../src/dynamo/storage/hint-store.ts'
import { Storage } from '../../src/dynamo/storage/storage.ts'
import { factStep, tableStep } from './step-names.ts'

const { searchParams } = new URL(import.meta.url)
/** The file to which each step's name is appended, one per line. */
const steps = searchParams.get('steps') ?? ''
/** The file with the kill order, `<moment> <count> <name>`. Occurrences are counted from when the order changes. */
const order = searchParams.get('order') ?? ''
const self = searchParams.get('name') ?? ''

/** The occurrences of each step since the current order was given. */
let counts = new Map<string, number>()
let given = ''

function take<T>(step: string | null, change: () => T, storage: Storage): T {
  if (step === null || !storage.durable) return change()
  const now = readFileSync(order, 'latin1')
  if (now !== given) counts = new Map()
  given = now
  const count = (counts.get(step) ?? 0) + 1
  counts.set(step, count)
  appendFileSync(steps, `${step}\n`)
  if (now === `before ${count} ${step}`) die()
  const done = change()
  // This is the first waiter for the fsync, so the process dies before any other code learns that the step is durable.
  if (now === `after ${count} ${step}`) storage.synced(storage.lastLsn).then(die, die)
  return done
}

function die(): void {
  process.kill(process.pid, 'SIGKILL')
}

const { setCatalog, joinClock, forgetClock } = Storage.prototype
Storage.prototype.setCatalog = function (this: Storage, name, bytes) {
  const step =
    name === 'members' && bytes !== null ? membersStep(this.catalog(name), bytes) : factStep(name, bytes !== null)
  return take(step, () => setCatalog.call(this, name, bytes), this)
}
Storage.prototype.joinClock = function (this: Storage, partition, clock) {
  return take('a partition is synced', () => joinClock.call(this, partition, clock), this)
}
Storage.prototype.forgetClock = function (this: Storage, partition) {
  return take("a partition's clock is dropped", () => forgetClock.call(this, partition), this)
}

// A `HintStore` does not expose its storage, so capture the node's only `Storage` when it opens.
let opened: Storage | null = null
const { open } = Storage
Storage.open = async (options): Promise<Storage> => (opened = await open.call(Storage, options))
const { readdress } = HintStore.prototype
HintStore.prototype.readdress = function (this: HintStore, hint, targets) {
  const change = (): boolean => readdress.call(this, hint, targets)
  return opened === null || targets.length === 0 ? change() : take('a hint is reassigned', change, opened)
}

function membersStep(before: Uint8Array | undefined, after: Uint8Array): string | null {
  return tableStep(before ? MemberTable.decode(before) : null, MemberTable.decode(after), self)
}
