// The report of `--merge`: whether the merge converges, which laws it breaks and on which values, and which
// acknowledged edits it dropped.

import type { Fate } from '../evidence/history.ts'
import { counted } from '../reports/describe.ts'
import type { Json, MergeFailed } from './merge-function.ts'
import type { Law, LawVerdict, MergeLaws } from './merge-laws.ts'
import type { LostEdit } from './merge-ledger.ts'
import type { MergeResult } from './merge-run.ts'

const LAW_TEXT: Readonly<Record<Law, string>> = {
  determinism: 'the same siblings give the same value again',
  order: 'their order does not matter',
  grouping: 'their grouping does not matter',
  repetition: 'merging one twice does not matter',
}

const VALUE_CHARS_MAX = 1000

/** True if the merge converges, every edit is known to be kept and the store violated no guarantee. */
export function isGoodMerge(results: readonly MergeResult[], laws: MergeLaws): boolean {
  return (
    laws.hold &&
    sum(results, ({ ledger }) => ledger.unjudged) === 0 &&
    results.every(
      ({ seed, lost, notConverged, failure }) =>
        failure === null && lost.length === 0 && notConverged.length === 0 && seed.violations.length === 0,
    )
  )
}

export function mergeReportOf(results: readonly MergeResult[], laws: MergeLaws): string {
  const failed = results.find(({ failure }) => failure !== null)
  const lines = [...describeTotals(results), '']
  if (failed?.failure) lines.push(...describeFailure(failed.seed.seed, failed.failure))
  else lines.push(...describeConvergence(results, laws), ...describeLosses(results))
  lines.push(...describeStore(results))
  return `${lines.join('\n')}\n`
}

function sum(results: readonly MergeResult[], of: (result: MergeResult) => number): number {
  return results.reduce((all, one) => all + of(one), 0)
}

function describeTotals(results: readonly MergeResult[]): string[] {
  const fates = (fate: Fate): number => sum(results, ({ ledger }) => ledger.count(fate))
  const most = Math.max(...results.map(({ ledger }) => ledger.siblingsMax))
  const seconds = Math.round(sum(results, ({ seed }) => seed.simulatedMs) / 1000)
  const operations = sum(results, (result) => result.operations)
  const faults = sum(results, ({ seed }) => seed.faultCount)
  const merges = sum(results, ({ ledger }) => ledger.merges.length)
  return [
    `${counted(results.length, 'seed')}, ${counted(operations, 'operation')}, ${counted(faults, 'fault')}, ${counted(seconds, 'simulated second')}`,
    `edits      ${fates('acknowledged')} acknowledged, ${fates('unknown')} with an unknown outcome, ${fates('void')} not applied`,
    `conflicts  ${describeMerges(merges, most)}`,
  ]
}

function describeConvergence(results: readonly MergeResult[], laws: MergeLaws): string[] {
  const notConverged = results.flatMap((result) =>
    result.notConverged.map((one) => ({ ...one, seed: result.seed.seed })),
  )
  const converges = laws.hold && notConverged.length === 0
  const lines = [`converges  ${converges ? 'yes' : 'NO'}`]
  for (const [law, verdict] of laws.verdicts) lines.push(...describeLaw(law, verdict))
  const [first] = notConverged
  if (first) {
    lines.push(
      `  NO   ${counted(notConverged.length, 'key')} did not converge after all edits had ended; seed ${first.seed}, ${first.key}:`,
    )
    for (const value of first.values.slice(0, 3)) lines.push(`         ${show(value)}`)
  } else lines.push('  yes  after all edits had ended all clients converged on one stable value')
  return lines
}

function describeLosses(results: readonly MergeResult[]): string[] {
  const lost = results.flatMap((result) => result.lost.map((one) => ({ ...one, seed: result.seed.seed })))
  const acknowledged = sum(results, ({ ledger }) => ledger.count('acknowledged'))
  const unjudged = sum(results, ({ ledger }) => ledger.unjudged)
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

function describeStore(results: readonly MergeResult[]): string[] {
  const bad = results.filter(({ seed }) => seed.violations.length > 0)
  if (bad.length === 0) return ['store      kept its guarantees: no violation']
  return [
    `store      VIOLATED ITS GUARANTEES in ${counted(bad.length, 'seed')}; this is Quorate's fault, not the merge's:`,
    ...bad.map(({ seed }) => `  seed ${seed.seed}: ${seed.violations[0]?.guarantee} ${seed.violations[0]?.what}`),
  ]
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
