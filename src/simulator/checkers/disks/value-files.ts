// Checks the part of G21 that concerns one node, against its simulated disk:
// - A reference is made only to synced bytes, and keeps leading to them unless a fault hits its file.
// - A file is removed only when no read of it is in progress, and the WAL is synced past its last reference.
// - The node's counts of live bytes equal a recount.
// - A node whose disk had no fault counts no corrupt read. Repair from peers would otherwise hide its mistakes.
//
// It also counts what happens to values, because a run in which none moves has tested nothing.

import { formatDot } from '../../../core/causality/dot.ts'
import { NO_FILE, refOf, type ValueRef, valueLengthOf } from '../../../core/causality/value-ref.ts'
import { invariant } from '../../../errors.ts'
import { numberOf, valuesName } from '../../../dynamo/storage/format/file-header.ts'
import { PackedMemtable } from '../../../dynamo/storage/memtable/packed-memtable.ts'
import type { References } from '../../../dynamo/storage/memtable/references.ts'
import type { Storage } from '../../../dynamo/storage/storage.ts'
import type { Host } from '../../simulated-cluster.ts'
import { bytesAt, mayBeDamaged, versionsIn } from '../../evidence/stored-values.ts'
import { tally, type World } from '../../world.ts'

/** Watches one run of a node, from the moment at which it serves. */
export class ValueFilesChecker {
  readonly #world: World
  readonly #host: Host
  readonly #storage: Storage
  readonly #references: References
  readonly #effects: Map<string, number>
  readonly #reads = new Set<{ readonly file: number }>()
  /** For each file, the LSN of the last change that dropped a reference to it. */
  readonly #droppedAt = new Map<number, number>()
  /** The values that were on disk at the last check. */
  #onDisk = new Set<string>()

  constructor(world: World, host: Host, storage: Storage, effects: Map<string, number>) {
    this.#world = world
    this.#host = host
    this.#storage = storage
    this.#effects = effects
    invariant(storage.memtable instanceof PackedMemtable, 'a storage has a packed memtable')
    const { references } = storage.memtable
    this.#references = references
    const change = references.change.bind(references)
    references.change = (refs, sign) => {
      // The memtable changes before the WAL gets the entry.
      for (const ref of refs)
        if (sign < 0) this.#droppedAt.set(ref.file, storage.lastLsn + 1)
        else this.#checkReference(ref, 'makes')
      return change(refs, sign)
    }
    const reader = storage.values?.reader
    if (!reader) return
    const read = reader.read.bind(reader)
    reader.read = (ref) => {
      const reading = read(ref)
      const token = { file: ref.file }
      const end = (): void => void this.#reads.delete(token)
      this.#reads.add(token)
      reading.then(end, end)
      return reading
    }
  }

  /** Called just before a file is unlinked. */
  checkRemoval(name: string): void {
    const file = numberOf('values', name)
    if (file === null || this.#host.node?.components?.storage !== this.#storage) return
    tally(this.#effects, 'value files removed')
    const { syncedLsn } = this.#storage
    if (this.#references.byFile.has(file)) this.#report(`removes ${name}, which has references`)
    if (this.#reads.values().some((read) => read.file === file)) this.#report(`removes ${name} under a read`)
    if ((this.#droppedAt.get(file) ?? 0) > syncedLsn && !this.#host.disk.damagedValueFiles.has(name))
      this.#report(`removes ${name} while a power cut can still bring back a reference to it`)
  }

  check(): void {
    const { disk } = this.#host
    const { memtable } = this.#storage
    const { valueStats } = this.#storage.status
    const byFile = new Map<number, number>()
    const byBucket = new Map<string, number>()
    const onDisk = new Set<string>()
    for (const { bucket, key, version } of versionsIn(this.#storage)) {
      const ref = refOf(version)
      const value = `${bucket}/${key} ${formatDot(version.dot)}`
      if (valueLengthOf(version.content) === 0 || version.expiresAtMs === 0) continue
      tally(this.#effects, `values sampled ${ref ? 'on disk' : 'in memory'}`)
      if (ref === null) {
        if (this.#onDisk.has(value)) tally(this.#effects, 'values returned to memory')
        continue
      }
      this.#checkReference(ref, `holds for ${value}`)
      byFile.set(ref.file, (byFile.get(ref.file) ?? 0) + ref.length)
      if (ref.file === NO_FILE) continue
      byBucket.set(bucket, (byBucket.get(bucket) ?? 0) + ref.length)
      onDisk.add(value)
    }
    this.#onDisk = onDisk
    const counted = this.#references.byFile
    for (const file of new Set([...byFile.keys(), ...counted.keys()]))
      if (byFile.get(file) !== counted.get(file))
        this.#report(`counts ${counted.get(file)} live bytes in ${valuesName(file)}, which has ${byFile.get(file)}`)
    for (const bucket of memtable.buckets())
      if (memtable.usageOf(bucket).diskBytes !== (byBucket.get(bucket) ?? 0))
        this.#report(`miscounts the bytes that ${bucket} has on disk`)
    if (valueStats.corrupt > 0 && disk.corruptions + disk.damagedValueFiles.size === 0)
      this.#report(`counts ${valueStats.corrupt} corrupt reads, though its disk had no fault`)
  }

  #checkReference(ref: ValueRef, what: string): void {
    const { disk } = this.#host
    if (ref.file !== NO_FILE && !mayBeDamaged(disk, ref.file) && bytesAt(disk, ref) === null)
      this.#report(`${what} a reference to ${valuesName(ref.file)}@${ref.offset}, where the value is not synced`)
  }

  #report(what: string): void {
    this.#world.violations.add('G21', `${this.#host.name} ${what}`)
  }
}
