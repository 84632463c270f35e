// Measures what tokens and encrypted peer links cost: a cluster with one of them takes turns with a cluster that has
// neither, under the same load.

import { randomBytes } from 'node:crypto'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { formatAuthFile, hashToken, newToken } from '../../../src/cli/auth-file.ts'
import type { LoadPlan } from './load-plan.ts'
import { checked, median, type Operation, PLAN, rateOf } from './measure.ts'
import type { Load, Servers } from './processes.ts'

/** The share of operations per CPU-second that each feature may cost. */
export const SECURITY_TARGETS: Readonly<Record<string, number>> = { tokens: 0.03, encryption: 0.15 }

export interface SecurityCost {
  readonly feature: string
  readonly operation: Operation
  /** Operations per CPU-second with the feature, divided by those without it: the median, and each round. */
  readonly ratio: number
  readonly ratios: readonly number[]
}

export interface SecurityRun {
  readonly load: Load
  /** Has neither feature, and holds the keys already. */
  readonly baseline: Servers
  /** Starts a cluster like `baseline`, with further flags. */
  readonly start: (args: readonly string[]) => Promise<Servers>
  readonly operations: readonly Operation[]
  readonly rounds: number
  readonly seconds: number
  readonly warmUp: number
}

export async function costOf(feature: string, run: SecurityRun): Promise<SecurityCost[]> {
  const { load, baseline, operations, rounds, seconds, warmUp } = run
  const folder = mkdtempSync(join(tmpdir(), 'quorate-bench-'))
  const remove = (): void => rmSync(folder, { recursive: true, force: true })
  process.once('exit', remove)
  const { args, headers } = feature === 'tokens' ? withTokens(folder) : withEncryption()
  const secured = await run.start(args)
  const plan = (operation: Operation, servers: Servers, until: LoadPlan['until']): LoadPlan => ({
    ...{ ...PLAN, operation, ports: servers.ports, until, contexts: true, strict: true },
    headers: servers === secured ? headers : {},
  })
  const filling = plan('put', secured, 'each-key-once')
  checked(filling, await load.run(filling))
  const costs: SecurityCost[] = []
  for (const operation of operations) {
    const rate = async (servers: Servers): Promise<number> =>
      (await rateOf(load, servers, plan(operation, servers, { seconds }))).perCpuSecond
    for (const servers of [baseline, secured])
      await load.run(plan(operation, servers, { operations: warmUp * servers.pids.length }))
    const ratios: number[] = []
    for (let round = 0; round < rounds; round++) {
      // The order alternates, so that a drift of the machine favours neither.
      if (round % 2 === 0) ratios.push((await rate(secured)) / (await rate(baseline)))
      else ratios.push(1 / ((await rate(baseline)) / (await rate(secured))))
    }
    costs.push({ feature, operation, ratio: median(ratios), ratios })
  }
  await secured.stop()
  return costs
}

interface Variant {
  readonly args: readonly string[]
  readonly headers: LoadPlan['headers']
}

function withTokens(folder: string): Variant {
  const token = newToken()
  const file = join(folder, 'auth.json')
  const scopes = ['read:*', `write:${PLAN.bucket}*`]
  writeFileSync(file, formatAuthFile([{ name: 'bench', hash: hashToken(token), scopes, createdAt: null }]))
  return { args: ['--auth-file', file], headers: { Authorization: `Bearer ${token}` } }
}

function withEncryption(): Variant {
  return { args: ['--secret', randomBytes(32).toString('hex'), '--peer-encryption', 'required'], headers: {} }
}
