// From one roster to the next: moves homes to bring everybody to his fair share (`shares.ts`), along shortest augmenting paths. Knows
// members by their indexes, and nothing of earlier changes. Invariant: homes of a partition are distinct, and spread over the zones.
// Whatever changes an outcome here is a change of format: see `VERSION` in `placement.ts`.

import { invariant } from '../../errors.ts'
import type { Draw } from './draw.ts'
import { type Bounds, fairShares, type Holder, zoneBounds } from './shares.ts'

/** For each partition its homes: indexes into the holders. As many as n, or as there are holders. */
export type Homes = readonly (readonly number[])[]

/** In the place of a home that is no holder any more. */
export const GONE = -1
/** Partitions that a member may be off his share where evening that out would move more than one. */
const SLACK = 1

/**
 * Good for one use. It runs once in a while, so nearly always as code that the engine has not made fast yet: what is done for each partition
 * makes few objects, and asks no more than it must.
 */
export class Rebalance {
  /** 0, 1, … */
  readonly #members: readonly number[]
  /** By member, as an index into the bounds. */
  readonly #zones: readonly number[]
  readonly #zoneBounds: readonly Bounds[]
  readonly #shares: readonly Bounds[]
  readonly #n: number
  readonly #draw: Draw
  readonly #before: (readonly number[])[] = []
  readonly #homes: number[][] = []
  /** By member: its partitions, in no order. */
  readonly #held: number[][]
  /** By partition: how many of its homes came with this very change. */
  readonly #newcomers: number[] = []
  #newcomersInAll = 0
  /** What `#freely` found, as long as it holds. */
  readonly #reachable = new Map<number, ReadonlySet<number>>()

  constructor(holders: readonly Holder[], partitions: number, n: number, draw: Draw) {
    const bounds = zoneBounds(holders, n)
    const zones = [...bounds.keys()]
    this.#members = [...holders.keys()]
    this.#zones = holders.map(({ zone }) => zones.indexOf(zone))
    this.#zoneBounds = [...bounds.values()]
    this.#shares = fairShares(holders, partitions, n)
    this.#n = n
    this.#draw = draw
    this.#held = holders.map(() => [])
  }

  /** `before`: the homes so far, as members of now or `GONE`. */
  from(before: Homes): Homes {
    for (const [partition, homes] of before.entries()) {
      this.#before.push(homes)
      this.#newcomers.push(0)
      this.#homes.push(homes.filter((home) => home !== GONE))
      for (const home of this.#homes[partition] as number[]) this.#give(home, partition)
    }
    for (let partition = 0; partition < before.length; partition++) this.#dropSurplus(partition)
    for (const partition of this.#draw.shuffled(before.length)) this.#fill(partition)
    // What can be had for nothing comes first; then most of what is left takes one move each.
    while (this.#even(0, 0));
    while (this.#even(0, 1));
    while (this.#even(SLACK, Infinity));
    for (const partition of before.keys()) this.#takeBack(partition)
    return this.#homes
  }

  #heldBy(member: number): number[] {
    return this.#held[member] as number[]
  }

  #share(member: number): Bounds {
    return this.#shares[member] as Bounds
  }

  /** How many partitions it has above its fair share; below 0 it lacks some. */
  #surplus(member: number): number {
    return this.#heldBy(member).length - this.#share(member).most
  }

  /** How many partitions it has above its least share. */
  #spare(member: number): number {
    return this.#heldBy(member).length - this.#share(member).least
  }

  #boundsOf(member: number): Bounds {
    return this.#zoneBounds[this.#zones[member] as number] as Bounds
  }

  #inZoneOf(member: number, homes: readonly number[]): number {
    const zone = this.#zones[member]
    let count = 0
    for (const home of homes) if (this.#zones[home] === zone) count++
    return count
  }

  /** Whether every place is taken, or is for a zone that must have some. */
  #isFull(homes: readonly number[], places: number): boolean {
    let left = places - homes.length
    for (const [zone, { least }] of this.#zoneBounds.entries()) {
      let lacking = least
      for (const home of homes) if (this.#zones[home] === zone) lacking--
      if (lacking > 0) left -= lacking
    }
    return left < 0
  }

  /** Homes that are too many for their zone, or for n, or in the way of another zone's least. */
  #dropSurplus(partition: number): void {
    const homes = this.#homes[partition] as number[]
    for (;;) {
      const crowded = homes.filter((home) => this.#inZoneOf(home, homes) > this.#boundsOf(home).most)
      if (crowded.length === 0 && !this.#isFull(homes, this.#n)) return
      const able =
        crowded.length > 0 ? crowded : homes.filter((home) => this.#inZoneOf(home, homes) > this.#boundsOf(home).least)
      const [most] = able.sort((a, b) => this.#surplus(b) - this.#surplus(a))
      this.#replace(partition, most as number, null)
    }
  }

  /** Takes in whom the partition lacks, by chance among those who lack partitions, so that no two members share more than others do. */
  #fill(partition: number): void {
    const homes = this.#homes[partition] as number[]
    while (homes.length < this.#n) {
      const isFree = !this.#isFull(homes, this.#n - 1)
      const fitting = this.#members.filter((member) => {
        const { least, most } = this.#boundsOf(member)
        return !homes.includes(member) && this.#inZoneOf(member, homes) < (isFree ? most : least)
      })
      const chosen =
        this.#oneOf(fitting, (member) => -this.#spare(member)) ??
        this.#oneOf(fitting, (member) => -this.#surplus(member)) ??
        this.#oneOf(fitting, (member) => SLACK - this.#surplus(member)) ??
        // Whoever comes has too many then: evened out later.
        this.#oneOf(fitting, () => 1)
      invariant(chosen !== null, 'there are as many who may be homes as homes are wanted')
      homes.push(chosen)
      this.#give(chosen, partition)
    }
  }

  /** By chance, as likely as it lacks partitions; null where nobody lacks any. */
  #oneOf(members: readonly number[], lackOf: (member: number) => number): number | null {
    const lacks = members.map((member) => Math.max(0, lackOf(member)))
    const sum = lacks.reduce((all, one) => all + one, 0)
    if (sum === 0) return null
    let left = this.#draw.below(sum)
    return members[lacks.findIndex((lack) => (left -= lack) < 0)] as number
  }

  #mayReplace(homes: readonly number[], home: number, member: number): boolean {
    if (homes.includes(member)) return false
    if (this.#zones[home] === this.#zones[member]) return true
    const mayLeave = this.#inZoneOf(home, homes) > this.#boundsOf(home).least
    return mayLeave && this.#inZoneOf(member, homes) < this.#boundsOf(member).most
  }

  /**
   * Takes one partition from somebody who has too many, or gives one to somebody who lacks one, perhaps over others (a shortest
   * augmenting path), so that `movesMax` homes move at most. False: nobody is off his share by more than the slack, or nothing helps.
   */
  #even(slack: number, movesMax: number): boolean {
    const over: number[] = []
    const under: number[] = []
    for (const member of this.#members) {
      if (this.#surplus(member) > slack) over.push(member)
      if (-this.#spare(member) > slack) under.push(member)
    }
    if (over.length === 0 && under.length === 0) return false
    const path =
      this.#path(over, under, movesMax) ??
      this.#path(over, this.#whoMayTake(), movesMax) ??
      this.#path(this.#whoMayGive(), under, movesMax) ??
      []
    this.#walk(path)
    return path.length > 0
  }

  #whoMayGive(): readonly number[] {
    return this.#members.filter((member) => this.#spare(member) > 0)
  }

  #whoMayTake(): readonly number[] {
    return this.#members.filter((member) => this.#surplus(member) < 0)
  }

  /** A home that need not have gone comes back for a newcomer, if loads can be evened out again without moving anything else. */
  #takeBack(partition: number): void {
    if (this.#newcomers[partition] === 0) return
    const homes = this.#homes[partition] as readonly number[]
    for (const old of this.#before[partition] as readonly number[]) {
      if (old === GONE || homes.includes(old)) continue
      const newcomer = homes.find((home) => !this.#wasHome(home, partition) && this.#mayReplace(homes, home, old))
      if (newcomer === undefined) continue
      const [isFull, isShort] = [this.#surplus(old) >= 0, this.#spare(newcomer) <= 0]
      if (isFull && isShort && !this.#freely(old).has(newcomer)) continue
      const givers = isFull ? [old] : this.#members.filter((member) => member === old || this.#spare(member) > 0)
      const takers = isShort
        ? [newcomer]
        : this.#members.filter((member) => member === newcomer || this.#surplus(member) < 0)
      if (!givers.some((giver) => takers.some((taker) => this.#freely(giver).has(taker)))) continue
      this.#replace(partition, newcomer, old)
      const path = givers.some((giver) => takers.includes(giver)) ? [] : this.#path(givers, takers, 0)
      if (path) {
        this.#walk(path)
        this.#reachable.clear()
      } else this.#replace(partition, old, newcomer)
    }
  }

  /** Whom partitions of this member can come to, perhaps over others, without moving more than moves anyhow. */
  #freely(from: number): ReadonlySet<number> {
    const known = this.#reachable.get(from)
    if (known) return known
    const reached = new Map<number, Hop | null>([[from, null]])
    for (const member of reached.keys())
      for (const hop of this.#hopsFrom(member, false, reached)) reached.set(hop.to, hop)
    const all = new Set(reached.keys())
    this.#reachable.set(from, all)
    return all
  }

  /** Backwards, so that on the way nobody is a home of one partition twice. */
  #walk(path: readonly Hop[]): void {
    for (const { partition, from, to } of path.toReversed()) this.#replace(partition, from, to)
  }

  #path(givers: readonly number[], takers: readonly number[], movesMax: number): readonly Hop[] | null {
    if (takers.length === 0) return null
    let from = givers.toSorted((a, b) => this.#surplus(b) - this.#surplus(a))
    if (movesMax > 0) {
      const direct = this.#direct(from, takers)
      if (direct) return [direct]
    }
    const isTaker = new Set(takers)
    const reached = new Map<number, Hop | null>(givers.map((giver) => [giver, null]))
    for (let moves = 0; moves <= movesMax && from.length > 0; moves++) {
      const further: number[] = []
      // First those by which nothing more moves.
      for (const [isMove, to] of [
        [false, from],
        [true, further],
      ] as const) {
        if (isMove && moves === movesMax) return null
        for (const member of from) {
          for (const hop of this.#hopsFrom(member, isMove, reached)) {
            reached.set(hop.to, hop)
            if (isTaker.has(hop.to)) return pathTo(hop, reached)
            to.push(hop.to)
          }
        }
      }
      from = further
    }
    return null
  }

  /** By far the most moves, found at once. Where one could have been had for nothing, `#takeBack` sees it. */
  #direct(givers: readonly number[], takers: readonly number[]): Hop | null {
    for (const from of givers) {
      const held = this.#heldBy(from)
      const first = this.#draw.below(Math.max(1, held.length))
      for (let i = 0; i < held.length; i++) {
        const partition = held[(first + i) % held.length] as number
        const homes = this.#homes[partition] as number[]
        for (const to of takers) if (this.#mayReplace(homes, from, to)) return { partition, from, to }
      }
    }
    return null
  }

  /** To members that were not reached yet. `isMove`: those by which one more home moves than without them. */
  *#hopsFrom(from: number, isMove: boolean, reached: ReadonlyMap<number, Hop | null>): IterableIterator<Hop> {
    const held = this.#heldBy(from)
    const first = this.#draw.below(Math.max(1, held.length))
    if (!isMove && this.#newcomersInAll === 0) return
    // Two at once in one partition could crowd a zone.
    const onTheWay = pathTo(reached.get(from) ?? null, reached).map((hop) => hop.partition)
    for (let i = 0; i < held.length && reached.size < this.#members.length; i++) {
      const partition = held[(first + i) % held.length] as number
      if (!isMove && this.#newcomers[partition] === 0) continue
      const isNewcomer = !this.#wasHome(from, partition)
      if (isMove && isNewcomer) continue
      if (onTheWay.includes(partition)) continue
      const homes = this.#homes[partition] as number[]
      for (const to of this.#members) {
        if (reached.has(to) || (isNewcomer || this.#wasHome(to, partition)) === isMove) continue
        if (this.#mayReplace(homes, from, to)) yield { partition, from, to }
      }
    }
  }

  /** In the same place, which is as good as any other. */
  #replace(partition: number, home: number, member: number | null): void {
    const homes = this.#homes[partition] as number[]
    const at = homes.indexOf(home)
    if (member === null) homes.splice(at, 1)
    else homes[at] = member
    const held = this.#heldBy(home)
    held[held.indexOf(partition)] = held.at(-1) as number
    held.pop()
    this.#count(home, partition, -1)
    if (member !== null) this.#give(member, partition)
  }

  #give(member: number, partition: number): void {
    this.#heldBy(member).push(partition)
    this.#count(member, partition, 1)
  }

  #count(home: number, partition: number, by: 1 | -1): void {
    if (this.#wasHome(home, partition)) return
    this.#newcomers[partition] = (this.#newcomers[partition] as number) + by
    this.#newcomersInAll += by
  }

  #wasHome(member: number, partition: number): boolean {
    return (this.#before[partition] as readonly number[]).includes(member)
  }
}

interface Hop {
  readonly partition: number
  readonly from: number
  readonly to: number
}

function pathTo(last: Hop | null, reached: ReadonlyMap<number, Hop | null>): Hop[] {
  const hops: Hop[] = []
  for (let hop = last; hop; hop = reached.get(hop.from) ?? null) hops.unshift(hop)
  return hops
}
