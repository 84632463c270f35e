// Detects a member that runs on an older copy of its disk, such as a restored image. It must be refused: it would
// resurrect deleted values, and strict reads would miss writes that it acknowledged.
//
// The length of a log does not show that, because a copy's log grows with every start. So a member's *watermark* is the
// last run of it that this node has seen, with the highest durable LSN that the run reported. A directory descends from
// the watermark only if its history (`disk-history.ts`) has that run, ending no earlier. That needs no clock.
//
// Watermarks outlast a restart (`stored-watermarks.ts`). One that has refused a directory becomes a *verdict*, which is
// told to all members, because a supervisor may restore the same copy again while the member that refused it is down.

import { reportIfBug } from '../../../errors.ts'
import { incarnationOf } from '../../link/handshake.ts'
import type { DiskVerdict, RunPosition } from '../../../support/protocol/history-messages.ts'
import type { HelloFrame } from '../../../support/protocol/messages.ts'
import { type Lsn, type Storage, tryToStore } from '../../storage/storage.ts'
import { UNNUMBERED } from './disk-history.ts'
import { type Catalog, type DiskWatermark, StoredWatermarks } from './stored-watermarks.ts'

/** Catalog key prefix, followed by the member's name; the value is the verdict as JSON. */
const CATALOG_PREFIX = 'disk-verdict/'

/** What a process says about its data directory. */
export interface DiskClaim {
  readonly name: string
  readonly storage: string
  /** The incarnation of the process. */
  readonly run: string
  /** The length of the log at its start; null if it reports none. */
  readonly recovered: number | null
  /** The earlier runs on this directory. */
  readonly endedRuns: readonly RunPosition[]
}

export interface DiskWatermarksDeps {
  readonly storage: Catalog & Pick<Storage, 'synced'>
  /** The member's current storage identity; undefined if it is not a member, or the members are not known yet. */
  readonly storageOf: (member: string) => string | undefined
  /** A verdict is new or has changed. */
  readonly onVerdict: () => void
}

export class DiskWatermarks {
  readonly #deps: DiskWatermarksDeps
  readonly #stored: StoredWatermarks
  readonly #watermarks: Map<string, DiskWatermark>
  readonly #verdicts = new Map<string, DiskVerdict>()

  constructor(deps: DiskWatermarksDeps) {
    this.#deps = deps
    this.#stored = new StoredWatermarks(deps.storage)
    this.#watermarks = new Map(this.#stored.all)
    for (const key of deps.storage.catalogNames(CATALOG_PREFIX)) {
      const verdict = JSON.parse(deps.storage.catalogText(key) ?? '') as DiskVerdict
      this.#verdicts.set(verdict.member, verdict)
    }
  }

  /** The verdicts on the members' current storages. */
  get verdicts(): readonly DiskVerdict[] {
    return [...this.#verdicts.values()].filter(({ member, storage }) => this.#deps.storageOf(member) === storage)
  }

  /** Whether the directory is an old copy. If a watermark shows that, it becomes a verdict. */
  refuses(claim: DiskClaim): boolean {
    const watermark = this.#watermarks.get(claim.name)
    const isBehind = watermark?.storage === claim.storage && isBehindByHistory(claim, watermark)
    if (isBehind) this.adopt({ ...watermark, member: claim.name, isLengthTrusted: true, revision: 0 })
    const verdict = this.#verdicts.get(claim.name)
    return isBehind || (verdict?.storage === claim.storage && isBehindVerdict(claim, verdict))
  }

  /**
   * Records a verdict of this node or of a peer. Of two verdicts on one storage, the one with the later watermark
   * stays.
   */
  adopt(verdict: DiskVerdict): void {
    const { storage, storageOf, onVerdict } = this.#deps
    const known = this.#verdicts.get(verdict.member)
    if (storageOf(verdict.member) !== verdict.storage) return
    if (known?.storage === verdict.storage && compareVerdicts(verdict, known) <= 0) return
    this.#verdicts.set(verdict.member, verdict)
    tryToStore(() => {
      const lsn = storage.setCatalog(CATALOG_PREFIX + verdict.member, Buffer.from(JSON.stringify(verdict)))
      storage.synced(lsn).catch(reportIfBug)
    })
    onVerdict()
  }

  /** Records an admitted peer. Its present run counts only once it reports, because it may be a clone. */
  noteAdmitted({ name, storage, run, endedRuns }: DiskClaim): void {
    const known = this.#watermarks.get(name)
    if (known?.storage === storage && known.run === run) return
    const last = endedRuns.at(-1)
    if (last && last.number !== UNNUMBERED) this.#watermarks.set(name, { ...last, storage })
  }

  /** Records a durable LSN that an admitted process has reported; 0 stands for no report. */
  note({ name, storage, run, endedRuns }: DiskClaim, lsn: number): void {
    if (lsn === 0) return
    const number = (endedRuns.at(-1)?.number ?? UNNUMBERED) + 1
    const known = this.#watermarks.get(name)
    const isLater = known?.run === run ? lsn > known.lsn : number > (known?.number ?? UNNUMBERED)
    if (known?.storage !== storage || isLater) this.#watermarks.set(name, { storage, number, run, lsn })
    const verdict = this.#verdicts.get(name)
    if (verdict?.storage === storage && !verdict.isLengthTrusted)
      this.adopt({ ...verdict, isLengthTrusted: true, revision: verdict.revision + 1 })
  }

  /** Call at regular intervals, once the members are known. */
  storeAged(): void {
    this.#stored.storeAged(this.#ofMembers)
  }

  /** Call before a change that relies on what the members have stored. */
  storeNow(): void {
    this.#stored.storeNow(this.#ofMembers)
  }

  /** The LSN that heartbeats report for this node's own durable LSN. */
  reported(lsn: Lsn): Lsn {
    return this.#stored.withoutOwnEntries(lsn)
  }

  get #ofMembers(): ReadonlyMap<string, DiskWatermark> {
    return new Map([...this.#watermarks].filter(([member, { storage }]) => this.#deps.storageOf(member) === storage))
  }
}

/** Deletes the stored verdict on a member. Call before the verdicts are loaded. */
export function forgetDiskVerdictOn(storage: DiskWatermarksDeps['storage'], member: string): void {
  storage.setCatalog(CATALOG_PREFIX + member, null)
}

export function claimIn(hello: HelloFrame): DiskClaim {
  const { name, storage, recovered = null, endedRuns = [] } = hello
  return { name, storage, run: incarnationOf(hello), recovered, endedRuns }
}

function isBehindVerdict(claim: DiskClaim, verdict: DiskVerdict): boolean {
  if (claim.run === verdict.run || verdict.number !== UNNUMBERED) return isBehindByHistory(claim, verdict)
  // The verdict is on a run without a history. A copy whose log has grown looks like the true directory, so both are
  // refused.
  if (!verdict.isLengthTrusted) return true
  const [first] = claim.endedRuns
  if (first?.number !== UNNUMBERED) return isShorter(claim, verdict)
  // A directory cannot tell a rollback from an upgrade of a release with a history, so `first` may include what a copy
  // has written since. Run ids sort by wall-clock time, which may be wrong, so their order is used only to refuse a
  // directory, never to admit one.
  const previous = claim.endedRuns.findLast(({ run }) => run < verdict.run) ?? first
  return Math.min(first.lsn, previous.lsn) < verdict.lsn
}

/** Whether the directory's history lacks the position `seen`. */
function isBehindByHistory({ run, endedRuns }: DiskClaim, seen: RunPosition): boolean {
  if (run === seen.run) return false
  const isForgotten = seen.number < (endedRuns[0]?.number ?? 0)
  return !isForgotten && !endedRuns.some((ended) => ended.run === seen.run && ended.lsn >= seen.lsn)
}

function isShorter({ recovered }: DiskClaim, seen: RunPosition): boolean {
  return recovered !== null && recovered < seen.lsn
}

function compareVerdicts(a: DiskVerdict, b: DiskVerdict): number {
  return a.number - b.number || a.lsn - b.lsn || a.revision - b.revision
}
