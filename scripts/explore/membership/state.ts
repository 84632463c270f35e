// One state of the explored cluster: where each node is and what it knows, the acknowledged writes with their holders, and
// what the rules must remember of the past.

import { hash } from 'node:crypto'
import { type BucketSettings, DEFAULT_BUCKET, type Level } from '../../../src/core/membership/bucket-settings.ts'
import type { Identity } from '../../../src/core/membership/identity.ts'
import { MemberTable } from '../../../src/core/membership/member-table.ts'
import { RemovalNotes } from '../../../src/core/removal/notes.ts'

export const PARTITIONS = 8
const INITIAL_NAMES: readonly string[] = ['a', 'b', 'c', 'd', 'e', 'f']
/** The nodes that can join. */
export const SPARE_NAMES: readonly string[] = ['x', 'y']
const NAMES = [...INITIAL_NAMES, ...SPARE_NAMES]
/** A cluster of this size has three zones. Two members of a zone share no partition, so both can go without force. */
const ZONED_SIZE = 6

/** The nodes on one side of the cut reach each other and no others. */
export type Side = 'near' | 'far'
export const SIDES: readonly Side[] = ['near', 'far']

export interface Node {
  readonly name: string
  readonly place: Side | 'dead'
  readonly table: MemberTable
  /** A node with an `empty` disk is dead, and its table is only the last one that it had. */
  readonly disk: 'intact' | 'empty' | 'rebuilding'
  /** The number of its layouts when it last saw a table that removes it. */
  readonly namedInRemovalAt: number
  /** The `w` of the cluster's one bucket, and the number of the change that set it. */
  readonly w: Level
  readonly wVersion: number
  /** The lowest `w` that this node still counts. */
  readonly lowestW: Level
  readonly notes: RemovalNotes
}

/** A strict write. `holders` has one bit for each node with a copy (see `bitsOf`). */
export interface Write {
  readonly partition: number
  readonly holders: number
}

export interface Setup {
  readonly members: number
  readonly w: Level
  /** How many disks may be lost, one after another. */
  readonly disks: number
}

export class State {
  readonly hostsMin: number
  /** The rules that the search checks. */
  readonly rules: readonly number[]
  readonly nodes: Map<string, Node>
  writes: readonly Write[]
  /** How many more disks may be lost. */
  lossesLeft: number
  /** The members that a `remove` or an automatic removal has named. */
  readonly named: Set<string>
  /** The members whose writes an operator has given up by force, and that have not returned since. */
  readonly forced: Set<string>
  /** The members whose removal has begun on some node, and whether they were up and reachable at that moment. */
  readonly removalsBegun: Map<string, 'up' | 'away'>
  /** The members that some step has named. The others are interchangeable. */
  readonly touched: Set<string>

  private constructor(from: Omit<State, 'copy' | 'key' | 'node' | 'on' | 'update' | 'areLinked' | 'breakRule'>) {
    this.hostsMin = from.hostsMin
    this.rules = from.rules
    this.nodes = new Map(from.nodes)
    this.writes = from.writes
    this.lossesLeft = from.lossesLeft
    this.named = new Set(from.named)
    this.forced = new Set(from.forced)
    this.removalsBegun = new Map(from.removalsBegun)
    this.touched = new Set(from.touched)
  }

  static initial({ members, w, disks }: Setup, rules: readonly number[]): State {
    const names = INITIAL_NAMES.slice(0, members)
    const identities = names.map((name, i) => identityOf(name, members === ZONED_SIZE ? `zone-${i >> 1}` : ''))
    const params = { clusterName: 'explored', partitions: PARTITIONS, defaults: '' }
    const table = MemberTable.formed(uuidOf(0xff), params, identities)
    const nodes = names.map((name): Node => ({
      name,
      place: 'near',
      disk: 'intact',
      table,
      namedInRemovalAt: 0,
      w,
      wVersion: 0,
      lowestW: w,
      notes: RemovalNotes.NONE,
    }))
    return new State({
      rules,
      hostsMin: Math.max(3, members - 1),
      nodes: new Map(nodes.map((node) => [node.name, node])),
      writes: [],
      lossesLeft: disks,
      named: new Set(),
      forced: new Set(),
      removalsBegun: new Map(),
      touched: new Set(),
    })
  }

  copy(): State {
    return new State(this)
  }

  node(name: string): Node {
    const node = this.nodes.get(name)
    if (node === undefined) throw new Error(`there is no node ${name}`)
    return node
  }

  update(name: string, changed: Partial<Node>): void {
    this.nodes.set(name, { ...this.node(name), ...changed })
  }

  /** The names of the nodes in this place. */
  on(place: Node['place']): string[] {
    return [...this.nodes.values()].filter((node) => node.place === place).map(({ name }) => name)
  }

  areLinked(one: string, other: string): boolean {
    const place = this.nodes.get(one)?.place ?? 'dead'
    return place !== 'dead' && place === this.nodes.get(other)?.place
  }

  /** Ends the search, unless it does not check this rule. */
  breakRule(rule: number, what: string): void {
    if (this.rules.includes(rule)) throw new BrokenRule(rule, what)
  }

  /** Equal for two states with the same future. */
  key(): string {
    const newestW = Math.max(...this.nodes.values().map(({ wVersion }) => wVersion))
    const nodes = NAMES.map((name) => {
      const node = this.nodes.get(name)
      return (
        node && [
          node.place,
          node.disk,
          node.namedInRemovalAt,
          node.table.revision,
          node.w,
          newestW - node.wVersion,
          node.lowestW,
          [...node.notes.encoded].sort(),
        ]
      )
    })
    const writes = this.writes.map(({ partition, holders }) => (partition << NAMES.length) | holders)
    const sets = [this.named, this.forced, this.removalsBegun].map((set) => [...set].map(String).sort())
    return hash('md5', JSON.stringify([nodes, writes.sort((a, b) => a - b), sets, this.lossesLeft]), 'base64')
  }
}

/** `disk` tells the storages of one name apart. */
export function identityOf(name: string, zone: string, disk: number = 0): Identity {
  const storage = uuidOf((disk << 8) | NAMES.indexOf(name))
  return { name, storage, peerAddress: `${name}:1`, clientAddress: `${name}:2`, weight: 1, zone }
}

function uuidOf(number: number): string {
  return `00000000-0000-0000-0000-${number.toString(16).padStart(12, '0')}`
}

export function bitsOf(names: readonly string[]): number {
  return names.reduce((bits, name) => bits | (1 << NAMES.indexOf(name)), 0)
}

export function namesIn(bits: number): string[] {
  return NAMES.filter((name) => (bits & bitsOf([name])) !== 0)
}

export function bucketWith(w: Level): BucketSettings {
  return { ...DEFAULT_BUCKET, w }
}

/** Thrown by a step that breaks a rule. */
export class BrokenRule extends Error {
  readonly rule: number

  constructor(rule: number, what: string) {
    super(what)
    this.rule = rule
  }
}
