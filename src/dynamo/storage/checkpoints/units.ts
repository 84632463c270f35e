// A checkpoint covers a range of units. Unit 0 (`CATALOG_UNIT`) is the catalog and the hints, and unit 1 + id is the
// partition with that id. Layers map each unit to its effective checkpoint, which determines how far back the WAL is
// needed.
// Invariant: the layers always tile all units, and the checkpoint layered last over a unit is the effective one.

import type { PartitionId } from '../../../core/ring/partition.ts'
import type { Lsn } from '../format/entries.ts'

export type Unit = number

export const CATALOG_UNIT: Unit = 0
/** The exclusive upper bound of all units. */
export const UNITS_END: Unit = 0xffff_ffff

export function unitOf(partition: PartitionId): Unit {
  return partition + 1
}

/**
 * A checkpoint contains every change below `lsn` to the units in [`from`, `to`). Later changes are in the WAL from
 * `batch` on.
 */
export interface Coverage {
  readonly from: Unit
  readonly to: Unit
  readonly lsn: Lsn
  /** The first WAL batch to replay, or 0 if a corrupt header leaves it unknown. Recovery reports such a header. */
  readonly batch: number
}

/** The coverage of units that have no checkpoint, which need the WAL from its beginning. */
export const NOTHING: Coverage = { from: CATALOG_UNIT, to: UNITS_END, lsn: 1, batch: 1 }

/** A run of consecutive units whose effective checkpoint is `by`. */
export interface Layer<T extends Coverage> {
  readonly from: Unit
  readonly to: Unit
  readonly by: T
}

/** Returns the layers with `by` placed on top. */
export function layered<T extends Coverage>(over: readonly Layer<T>[], by: T): Layer<T>[] {
  const { from, to } = by
  const layers: Layer<T>[] = []
  for (const layer of over) {
    if (layer.from < from) layers.push({ ...layer, to: Math.min(layer.to, from) })
    if (layer.from <= from && from < layer.to) layers.push({ from, to, by })
    if (layer.to > to) layers.push({ ...layer, from: Math.max(layer.from, to) })
  }
  return layers
}

export function layersOf<T extends Coverage>(bottom: T, files: readonly T[]): Layer<T>[] {
  let layers: Layer<T>[] = [{ from: CATALOG_UNIT, to: UNITS_END, by: bottom }]
  for (const file of files) layers = layered(layers, file)
  return layers
}

/** The layer that covers a unit. Every unit has one. */
export function layerAt<T extends Coverage>(layers: readonly Layer<T>[], unit: Unit): Layer<T> {
  let low = 0
  let high = layers.length - 1
  while (low < high) {
    const middle = (low + high + 1) >> 1
    if ((layers[middle] as Layer<T>).from <= unit) low = middle
    else high = middle - 1
  }
  return layers[low] as Layer<T>
}

/** The first WAL batch that any unit needs, or 0 if unknown. */
export function firstBatchOf(layers: readonly Layer<Coverage>[]): number {
  return Math.min(...layers.map(({ by }) => by.batch))
}

/**
 * The number of the segment in which `batch` lies, or 0 if none is known to. `segments` must be in order, each with the
 * number of its first batch.
 */
export function firstNeeded(
  segments: readonly { readonly number: number; readonly batch: number }[],
  batch: number,
): number {
  return segments.findLast((segment) => segment.batch > 0 && segment.batch <= batch)?.number ?? 0
}
