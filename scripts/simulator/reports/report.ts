// The report for a run of seeds: totals by kind, and each violation with the command that replays it.

import { counted, SIMULATE } from '../../../src/simulator/reports/describe.ts'
import { combineHashes } from '../../../src/simulator/machines/io-hash.ts'
import type { SeedResult } from '../../../src/simulator/run.ts'
import { EVERY_FAULT_KIND } from '../../../src/simulator/plans/seed-plan.ts'

/** Lists every kind with a zero, so that the report shows kinds that never occurred. */
const NO_FAULTS = Object.fromEntries(EVERY_FAULT_KIND.map((kind) => [kind, 0]))

export class Report {
  readonly #results: readonly SeedResult[]
  readonly #command: string

  /** `command` is the prefix of replay commands for these sources, which may be a mutant. */
  constructor(results: readonly SeedResult[], command: string = SIMULATE) {
    this.#results = results
    this.#command = command
  }

  get text(): string {
    const results = this.#results
    const sum = (of: (result: SeedResult) => number): number => results.reduce((total, result) => total + of(result), 0)
    const lines = [
      ...table(
        'operations',
        results.map(({ operations }) => operations),
      ),
      ...table('faults', [...(results.length > 1 ? [NO_FAULTS] : []), ...results.map(({ faults }) => faults)]),
      ...table(
        'effects',
        results.map(({ effects }) => effects),
      ),
      ...checkerTable(totalsOf(results.map(({ verdicts }) => verdicts))),
      `${counted(results.length, 'seed')}, ${sum((r) => r.operationCount)} operations, ${counted(
        sum((r) => r.faultCount),
        'fault',
      )}, ${Math.round(sum((r) => r.simulatedMs) / 1000)} simulated seconds, ${sum((r) => r.events)} events`,
      `${Math.round(sum((r) => r.operationCount) / (sum((r) => r.simulatedMs) / 1000))} operations a simulated second; least in one seed: ${least(results.map((r) => r.operationCount))} operations, ${counted(least(results.map((r) => r.faultCount)), 'fault')}`,
      ...(results.length > 1 ? this.#fingerprints() : []),
      ...this.#violations(),
    ]
    return `${lines.join('\n')}\n`
  }

  /** The hashes depend only on sources and seeds, so one line is enough to compare two runs or two machines. */
  #fingerprints(): string[] {
    const results = this.#results
    const seeds = `seeds ${results[0]?.seed}..${results.at(-1)?.seed}`
    return [
      `hash over the histories of ${seeds}: ${combineHashes(results.map(({ hash }) => hash))}`,
      `hash over the network and disk I/O of ${seeds}: ${combineHashes(results.map(({ ioHash }) => ioHash))}`,
    ]
  }

  #violations(): string[] {
    const bad = this.#results.filter(({ violations }) => violations.length > 0)
    if (bad.length === 0) return ['no violation']
    const lines = [`${counted(bad.length, 'seed')} with violations:`]
    for (const { seed, violations } of bad) {
      const names = [...new Set(violations.map(({ guarantee }) => guarantee))].join(', ')
      lines.push(`  seed ${seed}: ${names}; replay: ${this.#command} --seed ${seed} --trace`)
    }
    return lines
  }
}

type Counts = Readonly<Record<string, number>>

/** Sorted by name, with G2 before G10. */
function totalsOf(counts: readonly Counts[]): [name: string, total: number][] {
  const totals = new Map<string, number>()
  for (const count of counts)
    for (const [name, value] of Object.entries(count)) totals.set(name, (totals.get(name) ?? 0) + value)
  return [...totals].sort(([a], [b]) => a.localeCompare(b, 'en', { numeric: true }))
}

function table(title: string, counts: readonly Counts[]): string[] {
  const totals = totalsOf(counts)
  const width = Math.max(0, ...totals.map(([name]) => name.length))
  return [title, ...totals.map(([name, value]) => `  ${name.padEnd(width)} ${String(value).padStart(8)}`)]
}

/** One line for each checker, followed by one for each of its excuses. */
function checkerTable(verdicts: ReturnType<typeof totalsOf>): string[] {
  const row = (name: string, ...cells: readonly (number | string)[]): string =>
    name.padEnd(56) + cells.map((cell) => String(cell).padStart(10)).join('')
  const sum = (rows: typeof verdicts): number => rows.reduce((total, [, count]) => total + count, 0)
  const lines = [row('checkers', 'judged', 'excused')]
  for (const [checker, all] of Map.groupBy(verdicts, ([name]) => name.slice(0, name.indexOf(':')))) {
    const excused = all.filter(([name]) => !name.endsWith(': judged'))
    lines.push(row(`  ${checker}`, sum(all) - sum(excused), sum(excused)))
    for (const [name, count] of excused) lines.push(row(name.replace(/^.*: excused, /, '    '), '', count))
  }
  return lines
}

function least(values: readonly number[]): number {
  return values.length === 0 ? 0 : Math.min(...values)
}
