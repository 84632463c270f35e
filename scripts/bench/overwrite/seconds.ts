// The per-second samples of the overwrite benchmark, and their aggregation into ten-second windows.

import { median } from '../parts/metrics.ts'

export interface Second {
  readonly perSecond: number
  /** Allocated disk space, as a multiple of the size of the keys and values. */
  readonly amplification: number
  readonly slowestMs: number
  /** The slowest append of the control loop. `bareMs` is its median append. */
  readonly slowestBareMs: number
  readonly bareMs: number
  /** The CPU time of the control loop's fixed computation. */
  readonly workMs: number
}

export interface Span {
  readonly perSecond: number
  readonly leastPerSecond: number
  readonly greatestPerSecond: number
  readonly amplification: number
  readonly slowestMs: number
  readonly slowestBareMs: number
  readonly bareMs: number
  readonly workMs: number
}

export const WINDOW_SECONDS = 10

/** Groups the samples into windows, dropping an incomplete last one. */
export function windowsOf(seconds: readonly Second[]): Span[] {
  const windows: Span[] = []
  for (let from = 0; from + WINDOW_SECONDS <= seconds.length; from += WINDOW_SECONDS)
    windows.push(spanOf(seconds.slice(from, from + WINDOW_SECONDS)))
  return windows
}

export function spanOf(seconds: readonly Second[]): Span {
  const rates = seconds.map((second) => second.perSecond)
  const greatest = (name: keyof Second): number => Math.max(...seconds.map((second) => second[name]))
  return {
    perSecond: rates.reduce((sum, rate) => sum + rate, 0) / rates.length,
    leastPerSecond: Math.min(...rates),
    greatestPerSecond: Math.max(...rates),
    ...{ amplification: greatest('amplification'), slowestMs: greatest('slowestMs') },
    slowestBareMs: greatest('slowestBareMs'),
    bareMs: median(seconds.map((second) => second.bareMs)),
    workMs: median(seconds.map((second) => second.workMs)),
  }
}

export interface Unevenness {
  readonly median: number
  /** The largest deviation of a window from the median, as a fraction of the median. */
  readonly largest: number
}

export function unevenness(rates: readonly number[]): Unevenness {
  const middle = median(rates)
  return { median: middle, largest: Math.max(...rates.map((rate) => Math.abs(rate / middle - 1))) }
}

/** Corrects each window's rate to what it would have been at the machine's median speed. */
export function atEvenSpeed(windows: readonly Span[]): number[] {
  const usual = median(windows.map(({ workMs }) => workMs))
  return windows.map(({ perSecond, workMs }) => (perSecond * workMs) / usual)
}
