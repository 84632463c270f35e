// Formats the results of the peers benchmark as Markdown, ready for docs/performance.md.

import { median } from '../parts/metrics.ts'
import { whole } from '../parts/report.ts'
import { type Row, TARGETS } from './rows.ts'
import { type Operation, OPERATIONS, type Rate } from './workload.ts'

export interface Result {
  readonly row: Row
  /** The rates of each round, or null if the row's program is not installed. */
  readonly rounds: Readonly<Record<Operation, Rate[]>> | null
}

const BASES = ['fastify', 'etcd']

export function tablesOf(results: readonly Result[]): string {
  const measured = (name: string): Result | undefined => results.find(({ row, rounds }) => row.name === name && rounds)
  const bases = BASES.flatMap((name) => measured(name) ?? [])
  const head = ['Store', 'GET per CPU-second', 'PUT per CPU-second', 'GET, PUT per second']
  head.push(...bases.map(({ row }) => `GET, PUT to ${row.name}`), 'Guarantee')
  const lines = results.map((result) => {
    const { row, rounds } = result
    if (rounds === null) return [row.title, ...head.slice(2).fill(''), `Not installed: ${row.program?.howToGet}`]
    const medians = (rate: keyof Rate): string[] =>
      OPERATIONS.map((operation) => whole(median(rounds[operation].map((round) => round[rate]))))
    const ratios = bases.map((base) =>
      OPERATIONS.map((operation) => ratioOf(result, base, operation).toFixed(2)).join(', '),
    )
    return [row.title, ...medians('perCpuSecond'), medians('perSecond').join(', '), ...ratios, row.guarantee]
  })
  const verdicts = TARGETS.flatMap((target) => {
    const [result, base] = [measured(target.row), measured(target.base)]
    if (!result || !base) return []
    const cells = OPERATIONS.map((operation) => {
      const ratio = ratioOf(result, base, operation)
      // The first table has the ratios to its bases.
      const figure = bases.includes(base) ? '' : ` (${ratio.toFixed(2)})`
      return `Ratio ${target[operation]}, ${ratio >= target[operation] ? 'met' : 'missed'}${figure}`
    })
    return [[result.row.title, base.row.title, ...cells]]
  })
  const targets = verdicts.length === 0 ? [] : [markdown(['Target for', 'Relative to', 'GET', 'PUT'], verdicts)]
  return [markdown(head, lines), ...targets].join('\n\n')
}

/** The median of the rounds' ratios, which cancels a change in the machine's speed between rounds. */
function ratioOf({ rounds }: Result, base: Result, operation: Operation): number {
  const baseAt = (round: number): number => base.rounds?.[operation][round]?.perCpuSecond ?? Number.NaN
  return median(rounds?.[operation].map(({ perCpuSecond }, round) => perCpuSecond / baseAt(round)) ?? [])
}

function markdown(head: readonly string[], rows: readonly (readonly string[])[]): string {
  const line = (cells: readonly string[]): string => `| ${cells.join(' | ')} |`
  return [line(head), `|${'---|'.repeat(head.length)}`, ...rows.map(line)].join('\n')
}
