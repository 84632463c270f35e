// The two measurements of the quorum benchmark: operations per CPU-second relative to the bare server, and latency at
// half of the maximum throughput. A run with too many errors throws instead of returning a result.

import type { BareAnswers, LoadPlan, LoadResult } from './load-plan.ts'
import { cpuSeconds, type Load, type Servers } from './processes.ts'

export const KEYS = 10_000
export const CONNECTIONS = 64
export const VALUE_BYTES = 100
/** A run with a larger share of failed requests is invalid. */
const ERRORS_SHARE_MAX = 0.001

export type Operation = LoadPlan['operation']

export interface Rate {
  readonly perCpuSecond: number
  readonly perSecond: number
}

export interface Comparison {
  readonly operation: Operation
  /** The median over the rounds, like `quorate`. */
  readonly bare: Rate
  readonly quorate: Rate
  /** The median of the per-round ratios to the single-process bare server. */
  readonly ratio: number
  readonly ratios: readonly number[]
  /** The ratio to the bare server with one process per node. */
  readonly ratioToMany: number
  /** The empty store's ratio to the single-process bare server, or null if it was not measured. */
  readonly ratioOfEmpty: number | null
}

/**
 * The baselines. `one` is a single bare server, which has a core's caches to itself. `many` has one process per node,
 * so its processes compete for cores and caches as the nodes do.
 */
export interface Bare {
  readonly one: Servers
  readonly many: Servers
  /** The minimal store of `empty-store.ts`, if it is measured. */
  readonly empty: Servers | null
}

export interface Latency {
  readonly operation: Operation
  readonly level: string
  readonly greatestPerSecond: number
  readonly ratePerSecond: number
  readonly result: LoadResult
}

/** The defaults for a load plan. */
export const PLAN: Omit<LoadPlan, 'operation' | 'ports'> = {
  bucket: 'bench',
  connections: CONNECTIONS,
  keys: KEYS,
  valueBytes: VALUE_BYTES,
  headers: {},
  until: 'each-key-once',
  ratePerSecond: null,
  contexts: false,
  strict: false,
}

export async function fill(load: Load, servers: Servers): Promise<void> {
  const plan: LoadPlan = { ...PLAN, operation: 'put', ports: servers.ports, contexts: true, strict: true }
  checked(plan, await load.run(plan))
}

/** Captures a node's response headers for a GET and a PUT, except those that every HTTP server sets itself. */
export async function answersOf(cluster: Servers): Promise<BareAnswers> {
  const url = `http://127.0.0.1:${cluster.ports[0]}/v1/kv/bench/some-key`
  const head = async (request: RequestInit): Promise<Record<string, string>> => {
    const answer = await fetch(url, request)
    await answer.bytes()
    if (!answer.ok) throw new Error(`${request.method} ${url}: ${answer.status}`)
    return Object.fromEntries([...answer.headers].filter(([name]) => !TRANSPORT_HEADERS.has(name)))
  }
  const octets = { 'content-type': 'application/octet-stream' }
  const body = Buffer.alloc(VALUE_BYTES, 'v')
  await head({ method: 'PUT', headers: octets, body })
  const get = await head({ method: 'GET' })
  const headers = { ...octets, 'quorate-context': get['quorate-context'] ?? '' }
  return { get, put: await head({ method: 'PUT', headers, body }) }
}

const TRANSPORT_HEADERS: ReadonlySet<string> = new Set(['date', 'connection', 'keep-alive', 'content-length'])

/**
 * Measures the baselines and the cluster in turn, `rounds` times. Each process first serves `warmUp` operations, so
 * that JIT compilation is finished.
 */
export async function compare(
  load: Load,
  bare: Bare,
  cluster: Servers,
  operations: readonly Operation[],
  params: { readonly rounds: number; readonly seconds: number; readonly warmUp: number },
  onRound: (operation: Operation, bare: Rate, quorate: Rate) => void,
): Promise<Comparison[]> {
  const { rounds, seconds, warmUp } = params
  // All targets get the same requests, so even a bare server is sent the contexts that it returned.
  const plan = (operation: Operation, servers: Servers, until: LoadPlan['until']): LoadPlan => ({
    ...{ ...PLAN, operation, ports: servers.ports, until },
    ...{ contexts: true, strict: true },
  })
  const comparisons: Comparison[] = []
  if (bare.empty) await load.run(plan('put', bare.empty, 'each-key-once'))
  for (const operation of operations) {
    for (const servers of [bare.one, bare.many, ...(bare.empty ? [bare.empty] : []), cluster])
      await load.run(plan(operation, servers, { operations: warmUp * servers.pids.length }))
  }
  const measured = operations.map((operation) => ({
    operation,
    one: [] as Rate[],
    many: [] as Rate[],
    empty: [] as Rate[],
    own: [] as Rate[],
  }))
  for (let round = 0; round < rounds; round++) {
    for (const { operation, one, many, empty, own } of measured) {
      const rate = (servers: Servers): Promise<Rate> => rateOf(load, servers, plan(operation, servers, { seconds }))
      many.push(await rate(bare.many))
      if (bare.empty) empty.push(await rate(bare.empty))
      const oneRate = await rate(bare.one)
      const ownRate = await rate(cluster)
      one.push(oneRate)
      own.push(ownRate)
      onRound(operation, oneRate, ownRate)
    }
  }
  for (const { operation, one, many, empty, own } of measured) {
    const ratios = ratiosOf(own, one)
    comparisons.push({
      ...{ operation, bare: medianRate(one), quorate: medianRate(own), ratios },
      ...{ ratio: median(ratios), ratioToMany: median(ratiosOf(own, many)) },
      ratioOfEmpty: empty.length === 0 ? null : median(ratiosOf(empty, one)),
    })
  }
  return comparisons
}

function ratiosOf(rates: readonly Rate[], yardstick: readonly Rate[]): number[] {
  return rates.map((rate, round) => rate.perCpuSecond / (yardstick[round] as Rate).perCpuSecond)
}

/** Measures the maximum throughput in a closed loop, and then the latency at a constant half of that rate. */
export async function latencyAtHalfLoad(
  load: Load,
  cluster: Servers,
  operation: Operation,
  level: string,
  seconds: number,
): Promise<Latency> {
  const headers = { [operation === 'get' ? 'Quorate-R' : 'Quorate-W']: level }
  // With level `one`, read and write quorums do not overlap, so the receipts are not strict.
  const strict = level !== 'one'
  const plan: LoadPlan = {
    ...PLAN,
    operation,
    ports: cluster.ports,
    until: { seconds },
    headers,
    contexts: true,
    strict,
  }
  const greatest = checked(plan, await load.run(plan))
  const greatestPerSecond = greatest.operations / greatest.seconds
  const ratePerSecond = Math.floor(greatestPerSecond / 2)
  const half: LoadPlan = { ...plan, ratePerSecond }
  // Warm up for a second, because the open loop runs code in the load generator that has not been compiled yet.
  await load.run({ ...half, until: { seconds: 1 } })
  return { operation, level, greatestPerSecond, ratePerSecond, result: checked(half, await load.run(half)) }
}

export async function rateOf(load: Load, servers: Servers, plan: LoadPlan): Promise<Rate> {
  const from = cpuSeconds(servers.pids)
  const result = checked(plan, await load.run(plan))
  const cpu = cpuSeconds(servers.pids) - from
  return { perCpuSecond: result.operations / cpu, perSecond: result.operations / result.seconds }
}

export function checked(plan: LoadPlan, result: LoadResult): LoadResult {
  const { operations, errors, notStrict, samples } = result
  if (errors > operations * ERRORS_SHARE_MAX)
    throw new Error(`${errors} of ${operations} ${plan.operation}s failed:\n${samples.join('\n')}`)
  if (notStrict > operations * ERRORS_SHARE_MAX)
    throw new Error(`${notStrict} of ${operations} receipts were not strict:\n${samples.join('\n')}`)
  return result
}

function medianRate(rates: readonly Rate[]): Rate {
  return {
    perCpuSecond: median(rates.map((rate) => rate.perCpuSecond)),
    perSecond: median(rates.map((rate) => rate.perSecond)),
  }
}

export function median(values: readonly number[]): number {
  const sorted = values.toSorted((a, b) => a - b)
  const middle = sorted.length >> 1
  const upper = sorted[middle] ?? Number.NaN
  return sorted.length % 2 === 1 ? upper : ((sorted[middle - 1] ?? Number.NaN) + upper) / 2
}
