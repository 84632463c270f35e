// A schedule is the settings of a cluster and a list of requests and faults. It is plain data, so it can be shrunk,
// printed, and played in the simulator or against real processes.

import type { Level } from '../../src/core/membership/bucket-settings.ts'

/** The number of schedules that `npm run test:partitions` plays for each property. */
export const DEFAULT_RUNS = 50
export const REPAIRS = ['readRepair', 'handoff', 'antiEntropy'] as const
/** A client writes with no context, with its latest, or with an earlier one. */
export const CLIENTS = ['blind', 'careful', 'stale'] as const

export interface Settings {
  readonly nodes: number
  readonly n: number
  readonly r: Level
  readonly w: Level
  readonly conflict: 'siblings' | 'lww' | 'atomic' | 'counter'
  readonly sloppy: boolean
  readonly repairs: readonly (typeof REPAIRS)[number][]
}

export interface Request {
  /**
   * A burst sends one idempotent put through several nodes at once, and a retry sends it again. A race reads the key,
   * and then writes it through all running nodes at once, on the condition that it is unchanged.
   */
  readonly do: 'put' | 'get' | 'delete' | 'increment' | 'burst' | 'retry' | 'race'
  readonly client: (typeof CLIENTS)[number]
  readonly key: string
  /** The coordinator. */
  readonly through: string
}

export type Fault =
  /** Replaces all earlier cuts. */
  | { readonly do: 'split'; readonly sides: readonly [readonly string[], readonly string[]] }
  | { readonly do: 'cut'; readonly from: string; readonly to: string; readonly bothWays: boolean }
  | { readonly do: 'isolate' | 'kill' | 'power-cut' | 'restart'; readonly node: string }
  | { readonly do: 'heal' }

export type Step = (Request | Fault | { readonly do: 'wait'; readonly milliseconds: number }) & {
  /** The next step does not wait for the response, or until the nodes have noticed the fault. */
  readonly overlaps?: boolean
}

export interface Schedule extends Settings {
  /** Determines the simulator's delays, and what a power cut leaves on a disk. */
  readonly seed: number
  /** The TTL of every put, which is longer than any run. */
  readonly ttlMs?: number
  readonly steps: readonly Step[]
}

export function namesOf(nodes: number): string[] {
  return Array.from({ length: nodes }, (_, index) => `node-${index}`)
}

export function formatSchedule({ nodes, n, r, w, conflict, sloppy, repairs, ttlMs, steps }: Schedule): string {
  const quorums = `N=${n} R=${r} W=${w}, ${conflict}, ${sloppy ? 'sloppy' : 'no fallbacks'}`
  const repair = `repairs: ${repairs.length === REPAIRS.length ? 'all' : repairs.join(' and ') || 'none'}`
  const ttl = ttlMs ? `, TTL ${ttlMs / 1000} s` : ''
  const lines = steps.map((step) => `  ${formatStep(step)}${step.overlaps ? ', and go on at once' : ''}`)
  return [`${nodes} nodes, ${quorums}, ${repair}${ttl}`, ...lines].join('\n')
}

export function formatStep(step: Step): string {
  if ('client' in step) return `${step.client} client: ${step.do} ${step.key} through ${step.through}`
  switch (step.do) {
    case 'wait':
      return `wait ${step.milliseconds} ms`
    case 'heal':
      return 'heal the network'
    case 'split':
      return `split ${step.sides.map((side) => side.join(' ')).join(' | ')}`
    case 'cut':
      return `cut ${step.from} ${step.bothWays ? '↔' : '→'} ${step.to}`
    default:
      return `${step.do} ${step.node}`
  }
}
