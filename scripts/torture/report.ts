// The summary table at the end of a run. It has one row per scenario, with the faults injected, write outcomes,
// convergence times, violations and skipped parts. Latency and throughput follow in a section of their own.

import Table from 'cli-table3'
import { counted } from '../../src/tools/command/text.ts'
import { latencyNotesOf } from './latency-notes.ts'
import type { Convergence, Verdict } from './verdict.ts'

export interface Row {
  readonly name: string
  readonly verdict: Verdict
  /** The error message, if the scenario was aborted. */
  readonly abortedBy?: string
  readonly seconds: number
}

const HEAD = ['scenario', 'injected', 'writes: acknowledged, failed, unknown', 'sloppy puts', 'converged', 'found', 's']
const WIDTHS = [13, 36, 16, 15, 22, 26, 6]
const CELL_CHARACTERS_MAX = 200

export function tableOf(rows: readonly Row[]): string {
  const table = new Table({ head: HEAD, colWidths: WIDTHS, wordWrap: true, style: { head: [], border: [] } })
  for (const { name, verdict, abortedBy, seconds } of rows) {
    const cells = abortedBy === undefined ? cellsOf(verdict) : ['', '', '', '', `aborted: ${firstLineOf(abortedBy)}`]
    table.push([name, ...cells, seconds.toFixed(0)])
  }
  return table.toString()
}

export function latencySectionOf(rows: readonly Row[]): string {
  const judged = rows.reduce((sum, { verdict }) => sum + verdict.latency.judged, 0)
  const missed = rows.reduce((sum, { verdict }) => sum + verdict.latency.missed, 0)
  const title = `Latency and throughput, which do not fail the run: ${judged - missed} of ${counted(judged, 'target')} met`
  return [title, ...rows.flatMap(({ name, verdict }) => latencyNotesOf(name, verdict))].join('\n')
}

/** The log has the whole error, which may hold all the output of a command. Wrapping that into a cell takes minutes. */
function firstLineOf(text: string): string {
  return text.slice(0, CELL_CHARACTERS_MAX).replace(/\n.*/s, '')
}

function cellsOf(verdict: Verdict): string[] {
  const { injected, skipped, writes, convergences, violated } = verdict
  const skips = Object.entries(skipped).map(([what, why]) => `${what} skipped: ${why}`)
  const faults = Object.entries(injected).map(([fault, count]) => `${count} × ${fault}`)
  return [
    faults.join('\n'),
    `${writes.acknowledged}\n${writes.failed}\n${writes.unknown}`,
    sloppyRate(verdict),
    repaired(convergences),
    [violated === 0 ? 'nothing' : `${counted(violated, 'violation')}`, ...skips].join('\n'),
  ]
}

function repaired(all: readonly Convergence[]): string {
  const most = (of: (each: Convergence) => number): number => Math.max(...all.map(of))
  return all.length > 3
    ? `${counted(all.length, 'time')}, at most ${counted(
        most(({ keys }) => keys),
        'key',
      )}, ${most(({ seconds }) => seconds).toFixed(1)} s`
    : all.map(({ keys, seconds }) => `${counted(keys, 'key')}: ${seconds.toFixed(1)} s`).join('\n')
}

/** Formats the success rate of sloppy puts, or returns an empty string if none were sent. */
export function sloppyRate({ sloppy: { sent, acknowledged } }: Verdict): string {
  return sent === 0 ? '' : `${((100 * acknowledged) / sent).toFixed(3)} % of ${sent}`
}
