// The text that the release check prints.

import { counted } from '../../../src/tools/command/text.ts'
import type { Result, Step } from './step.ts'

const NAME_WIDTH = 28
const TAIL_LINES = 40
const TAIL_LINE_CHARACTERS_MAX = 300

export interface Row {
  readonly step: Step
  readonly result: Result | undefined
  /** Whether the step has run before, if only with other inputs. */
  readonly hasRun?: boolean
}

export function duration(seconds: number): string {
  return seconds < 120 ? `${Math.round(seconds)} s` : `${Math.round(seconds / 60)} min`
}

export function startLine({ name, deadlineMs }: Step): string {
  return `${'started'.padEnd(12)}${name.padEnd(NAME_WIDTH)}deadline ${duration(deadlineMs / 1000)}`
}

export function disturbedLine({ name }: Step): string {
  return `${'outdated'.padEnd(12)}${name.padEnd(NAME_WIDTH)}it runs in the checkout, which has changed during this run`
}

export function resultLine(row: Row): string {
  return `${outcomeOf(row).padEnd(12)}${row.step.name.padEnd(NAME_WIDTH)}${remarksOn(row.result)}`.trimEnd()
}

export function listing(rows: readonly Row[]): string[] {
  const line = (name: string, estimate: string, outcome: string, remarks: string): string =>
    `${name.padEnd(NAME_WIDTH)}${estimate.padEnd(10)}${outcome.padEnd(13)}${remarks}`.trimEnd()
  const lines = rows.map((row) => line(row.step.name, `${row.step.minutes} min`, outcomeOf(row), remarksOn(row.result)))
  return [line('step', 'estimate', 'result', ''), ...lines, ...latencySection(rows)]
}

export function tailOf(output: string, log: string): string[] {
  const lines = output.trimEnd().split('\n').slice(-TAIL_LINES)
  return [...lines.map((line) => `  | ${line.slice(0, TAIL_LINE_CHARACTERS_MAX)}`), `  The whole log is ${log}`]
}

/** `chosen` are the steps that this run was asked for. The last line counts them, and an unfinished one as failed. */
export function summary(chosen: readonly Row[], all: readonly Row[]): string[] {
  const open = chosen.filter((row) => !hasPassed(row))
  const unsteady = chosen.filter((row) => hasPassed(row) && row.result?.earlierFailures !== 0)
  const openInAll = all.filter((row) => !hasPassed(row)).length
  const verdict =
    openInAll === 0
      ? 'Every step of the release check has passed.'
      : `Not passed yet: ${openInAll} of ${counted(all.length, 'step')}. The check runs only these if you name no step.`
  return [
    ...latencySection(chosen),
    ...section('Passed only after failing; read the earlier logs:', unsteady.map(resultLine)),
    ...section('Not passed:', open.map(resultLine)),
    '',
    verdict,
    `${chosen.length - open.length} passed, ${open.length} failed`,
  ]
}

export function hasPassed({ result }: Row): boolean {
  return result?.outcome === 'passed'
}

function latencySection(rows: readonly Row[]): string[] {
  const notes = rows.flatMap(({ result }) => result?.latencyNotes ?? [])
  return section('Latency and throughput, which do not fail the check:', notes)
}

function section(title: string, lines: readonly string[]): string[] {
  return lines.length === 0 ? [] : ['', title, ...lines.map((line) => `  ${line}`)]
}

function outcomeOf({ result, hasRun }: Row): string {
  if (result === undefined) return hasRun ? 'outdated' : 'not run'
  return result.outcome === 'failed' ? 'FAILED' : result.outcome
}

function remarksOn(result: Result | undefined): string {
  if (result === undefined) return ''
  const remarks: string[] = []
  if (result.outcome !== 'interrupted') remarks.push(duration(result.seconds))
  if (result.detail !== '') remarks.push(result.detail)
  if (result.latencyNotes.length > 0) remarks.push(counted(result.latencyNotes.length, 'latency note'))
  if (result.earlierFailures > 0) remarks.push(counted(result.earlierFailures, 'earlier failure'))
  return remarks.join('; ')
}
