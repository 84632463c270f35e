// The deliberate bugs of snapshots. Only `simulate --transactions` can catch them.

import type { SeedPlan } from '../../src/simulator/plans/seed-plan.ts'
import { type Edit, edit, type Mutant } from './mutant.ts'

const COORDINATOR = 'extensions/snapshots/snapshot-coordinator.ts'
const HOLDER = 'extensions/snapshots/holder.ts'
const LISTING = 'extensions/snapshots/listing.ts'
const MARKED_STATE = 'extensions/snapshots/marked-state.ts'
const RESOLUTION = 'extensions/snapshots/model/snapshot.ts'

export const SNAPSHOT_MUTANTS: readonly Mutant[] = [
  mutant(
    'late-holder-counted',
    [
      edit(
        COORDINATOR,
        '    deps.background(release(deps, late, nonce))\n    const counted = await resumed\n',
        `    const lateHolds = await Promise.all(late.map(async (member) => [member, await deps.ask(member, this.#request, HOLD_MS_MAX)]))
    const lateMarks = marksIn(new Map(lateHolds))
    const resumeLate = async ([member, mark]) => [member, await deps.ask(member, { type: 'snapshot-resume', nonce, mark }, HOLD_MS_MAX)]
    const counted = [...(await resumed), ...stillHolding(new Map(await Promise.all([...lateMarks].map(resumeLate))))]\n`,
      ),
    ],
    hasPartialHolders,
  ),
  mutant('ballot-ignored', [
    edit(
      LISTING,
      'const known = newest.get(record.key)\n',
      'const known = newest.get(record.key)\n      if (isLeftOut(record)) continue\n',
    ),
  ]),
  mutant(
    'resumed-holder-counted',
    [edit(HOLDER, "allowedMs, () => this.end(nonce, 'released'))", 'allowedMs, () => this.#endHold(part))')],
    hasPartialHolders,
  ),
  mutant(
    'reads-different-majorities',
    [
      edit(
        LISTING,
        '      else replies.push(answer)\n',
        '      else replies.push({ ...answer, records: answer.records.filter(({ key }) => this.#majorityOf(key).includes(member)) })\n',
      ),
      edit(
        LISTING,
        '  get #isFull(): boolean {',
        `  #majorityOf(key) {
    const { view, holders, options } = this.#plan
    const { n } = view.settingsOf(options.bucket).settings
    const primaries = view.ring.primaries(view.ring.partitionIdOf(options.bucket, key, n))
    const counted = holders.filter((holder) => primaries.includes(holder))
    const first = view.ring.members.indexOf(view.self) % counted.length
    return [...counted, ...counted].slice(first, first + (n >> 1) + 1)
  }

  get #isFull(): boolean {`,
      ),
    ],
    hasPartialHolders,
  ),
  mutant('lock-not-resolved', [edit(RESOLUTION, 'decision?.writes.get(key))', 'undefined)')]),
  mutant('moved-decision-missed', [
    edit(RESOLUTION, 'lockOfAttempt(anchor, ', 'lockOfAttempt({ lock: anchor.lock, decisions: [] }, '),
  ]),
  mutant('created-key-read-live', [
    edit(MARKED_STATE, '    saved.set(key, {', '    if (ballot === NO_BALLOT) return 0\n    saved.set(key, {'),
  ]),
  mutant('purged-key-read-live', [
    edit(MARKED_STATE, 'if (isSelected && saved.ballot !== NO_BALLOT) found.set(saved.key, saved)', ''),
  ]),
  mutant(
    'replies-not-withheld',
    [edit(HOLDER, 'release: holds.begin(buckets)', 'release: holds.begin(new Set())')],
    hasPartialHolders,
  ),
  mutant(
    'fast-read-not-withheld',
    [
      edit(
        'dynamo/replica/replica-service.ts',
        'if (isPaxosRead && this.#replica.holds.isHeld(bucket)) return null',
        '',
      ),
    ],
    hasPartialHolders,
  ),
  unbounded('hold-never-runs-out', [edit(HOLDER, 'clock.after(allowedMs, ', 'clock.after(UNUSED_MS_MAX, ')]),
  unbounded(
    'budget-ignored',
    [edit(HOLDER, "this.#shrinkTo(this.#deps.bytesMax, 'budget')", '')],
    ({ snapshotBytesMax }) => snapshotBytesMax !== undefined,
  ),
  unbounded(
    'unused-part-kept',
    [edit(HOLDER, 'usedAt >= UNUSED_MS_MAX', 'usedAt >= Infinity')],
    ({ seed }) => seed % 16 === 3,
  ),
]

/** If every member has every key, the holder with the latest mark usually has a consistent state by itself. */
function hasPartialHolders({ nodes, buckets }: SeedPlan): boolean {
  return buckets.some(({ settings }) => settings.n < nodes)
}

function mutant(name: string, edits: readonly Edit[], needs: Mutant['needs'] = () => true): Mutant {
  return { name: `snapshot-${name}`, guarantee: 'G26', needs, edits }
}

function unbounded(name: string, edits: readonly Edit[], needs?: Mutant['needs']): Mutant {
  return { ...mutant(name, edits, needs), guarantee: 'G14', workload: 'transactions' }
}
