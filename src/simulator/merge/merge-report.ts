// The report of `--merge`: whether the merge converges, which laws it breaks and on which values, and which
// acknowledged edits it dropped.

import { counted } from '../reports/describe.ts'
import type { Json, MergeFailed } from './merge-function.ts'
import { type Law, LAWS, type LawVerdict, type MergeLaws } from './merge-laws.ts'
import type { LostEdit } from './merge-ledger.ts'
import type { MergeResult } from './merge-run.ts'

const LAW_TEXT: Readonly<Record<Law, string>> = {
  determinism: 'the same siblings give the same value again',
  order: 'their order does not matter',
  grouping: 'their grouping does not matter',
  repetition: 'merging one twice does not matter',
}

const VALUE_CHARS_MAX = 1000

export class MergeReport {
  readonly #results: readonly MergeResult[]
  readonly #laws: MergeLaws

  constructor(results: readonly MergeResult[], laws: MergeLaws) {
    this.#results = results
    this.#laws = laws
  }

  /** True if the merge converges, every edit is known to be kept and the store violated no guarantee. */
  get isGood(): boolean {
    return (
      this.#laws.hold &&
      this.#sum(({ ledger }) => ledger.unjudged) === 0 &&
      this.#results.every(
        ({ seed, lost, notConverged, failure }) =>
          failure === null && lost.length === 0 && notConverged.length === 0 && seed.violations.length === 0,
      )
    )
  }

  get text(): string {
    const failed = this.#results.find(({ failure }) => failure !== null)
    const lines = [...this.#totals(), '']
    if (failed?.failure) lines.push(...describeFailure(failed.seed.seed, failed.failure))
    else lines.push(...this.#convergence(), ...this.#losses())
    lines.push(...this.#store())
    return `${lines.join('\n')}\n`
  }

  #sum(of: (result: MergeResult) => number): number {
    return this.#results.reduce((all, one) => all + of(one), 0)
  }

  #totals(): string[] {
    const fates = (fate: 'acknowledged' | 'unknown' | 'void'): number => this.#sum(({ ledger }) => ledger.count(fate))
    const most = Math.max(...this.#results.map(({ ledger }) => ledger.siblingsMax))
    const seconds = Math.round(this.#sum(({ seed }) => seed.simulatedMs) / 1000)
    const operations = this.#sum((result) => result.operations)
    const faults = this.#sum(({ seed }) => seed.faultCount)
    const merges = this.#sum(({ ledger }) => ledger.merges.length)
    return [
      `${counted(this.#results.length, 'seed')}, ${counted(operations, 'operation')}, ${counted(faults, 'fault')}, ${counted(seconds, 'simulated second')}`,
      `edits      ${fates('acknowledged')} acknowledged, ${fates('unknown')} with an unknown outcome, ${fates('void')} not applied`,
      `conflicts  ${describeMerges(merges, most)}`,
    ]
  }

  #convergence(): string[] {
    const notConverged = this.#results.flatMap((result) =>
      result.notConverged.map((one) => ({ ...one, seed: result.seed.seed })),
    )
    const converges = this.#laws.hold && notConverged.length === 0
    const lines = [`converges  ${converges ? 'yes' : 'NO'}`]
    for (const law of LAWS) {
      const verdict = this.#laws.verdicts.get(law)
      if (verdict) lines.push(...describeLaw(law, verdict))
    }
    const [first] = notConverged
    if (first) {
      lines.push(
        `  NO   ${counted(notConverged.length, 'key')} did not converge after all edits had ended; seed ${first.seed}, ${first.key}:`,
      )
      for (const value of first.values.slice(0, 3)) lines.push(`         ${show(value)}`)
    } else lines.push('  yes  after all edits had ended all clients converged on one stable value')
    return lines
  }

  #losses(): string[] {
    const lost = this.#results.flatMap((result) => result.lost.map((one) => ({ ...one, seed: result.seed.seed })))
    const acknowledged = this.#sum(({ ledger }) => ledger.count('acknowledged'))
    const unjudged = this.#sum(({ ledger }) => ledger.unjudged)
    const all = counted(acknowledged, 'acknowledged edit')
    if (lost.length === 0 && unjudged === 0) return [`lost       nothing: the last values show all ${all}`]
    const lines = lost.length > 0 ? describeLost(lost, all) : []
    if (unjudged > 0) {
      const which = unjudged === acknowledged ? 'every edit' : `${unjudged} of ${all}`
      lines.push(
        `lost       UNKNOWN: for ${which}, \`change\` left no \`edit.id\` in the value to look for`,
        '           export `lost(edits, value)`, which returns the ids of the edits that the value does not reflect',
      )
    }
    return lines
  }

  #store(): string[] {
    const bad = this.#results.filter(({ seed }) => seed.violations.length > 0)
    if (bad.length === 0) return ['store      kept its guarantees: no violation']
    return [
      `store      VIOLATED ITS GUARANTEES in ${counted(bad.length, 'seed')}; this is Quorate's fault, not the merge's:`,
      ...bad.map(({ seed }) => `  seed ${seed.seed}: ${seed.violations[0]?.guarantee} ${seed.violations[0]?.what}`),
    ]
  }
}

function describeMerges(count: number, siblingsMax: number): string {
  if (count === 0) return 'no merges'
  const sizes = count === 1 || siblingsMax === 2 ? siblingsMax : `2 to ${siblingsMax}`
  return `${counted(count, 'merge')} of ${sizes} siblings`
}

function describeLost(lost: readonly (LostEdit & { readonly seed: number })[], all: string): string[] {
  const byMerge = lost.filter(({ by }) => by !== null)
  const missing = `${lost.length} of ${all} ${lost.length === 1 ? 'is' : 'are'} not in the last values`
  const dropped = `${byMerge.length} of them ${byMerge.length === 1 ? 'was' : 'were'} dropped by a merge`
  const lines = [`lost       ${missing}; ${dropped}`]
  const example = byMerge.toSorted((a, b) => sizeOf(a) - sizeOf(b))[0]
  if (!example?.by) return lines
  const { edit, by, seed } = example
  lines.push(`  ${edit.id} in ${edit.key.name}, seed ${seed}: ${by.client} merged at ${(by.at / 1000).toFixed(1)} s`)
  for (const sibling of by.siblings) lines.push(`         ${show(sibling)}`)
  lines.push('       into', `         ${show(by.merged)}`)
  return lines
}

function describeLaw(law: Law, { tried, broken, smallest }: LawVerdict): string[] {
  if (broken === 0 || smallest === null) return [`  ${tried > 0 ? 'yes' : '-  '}  ${LAW_TEXT[law]} (${tried} tried)`]
  const { siblings, ways, values } = smallest
  return [
    `  NO   ${LAW_TEXT[law]}: broken ${counted(broken, 'time')} of ${tried}; the smallest case has these siblings`,
    ...siblings.map((sibling, i) => `         #${i + 1} ${show(sibling)}`),
    ...ways.map((way, i) => `       ${way}: ${show(values[i] as Json)}`),
  ]
}

function describeFailure(seed: number, { message, siblings }: MergeFailed): string[] {
  return [`failed     seed ${seed}: ${message}; it was given`, ...siblings.map((one) => `         ${show(one)}`)]
}

function sizeOf({ by }: LostEdit): number {
  return JSON.stringify(by?.siblings ?? []).length
}

function show(value: Json): string {
  const text = JSON.stringify(value)
  return text.length <= VALUE_CHARS_MAX ? text : `${text.slice(0, VALUE_CHARS_MAX)}… (${text.length} characters)`
}
