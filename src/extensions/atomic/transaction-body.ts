// What a transaction computes once it has its keys: the client's operations, in order, or a front end's program.

import { idempotencyTokenOf } from '../../dynamo/coordinator/at-most-once/idempotency.ts'
import { commandTokenOf, type Diagnostics, outcomeOf, stepOf } from './key-operations.ts'
import {
  type KeyOperation,
  mayWrite,
  type OperationOutcome,
  type TransactOptions,
  type TransactOutcome,
} from './model/operations.ts'
import {
  applyStep,
  type Cell,
  EMPTY,
  GET,
  isReading,
  STATUSES,
  type Status,
  type Step,
  type StepResult,
  withTombstone,
} from '../key-commands/model/steps.ts'
import type { CommandToken } from './model/result-window.ts'
import type { BucketSettings } from '../../core/membership/bucket-settings.ts'
import type { Random } from '../../support/ports/random.ts'
import { READ_BYTES_MAX, READS_TOO_LARGE, type TransactionBody } from './transaction.ts'

export interface Body extends TransactionBody {
  /** The outcome of the last computation. For a replay, it is reconstructed from the stored verdict. */
  outcomeOf(verdict: number, isReplayed: boolean, diagnostics: Diagnostics): TransactOutcome
}

/**
 * The verdict of a commit. That of an abort is the index of the failed operation times `VERDICTS`, plus the index of
 * its status in `STATUSES`.
 */
const COMMITTED = 0
const VERDICTS = 16
const UNKNOWN_STATE = applyStep({ revision: 0, value: null }, GET, 0).result

export function bodyOf(
  options: TransactOptions,
  settings: BucketSettings,
  random: Random,
  mayHaveLost: (bucket: string, key: string) => boolean,
): Body {
  const { keys, ops, program, onlyOverwrites, unlockedKeys, valueBytesMax, commitMs = 0, growthBytesMax } = options
  const steps = ops.map((operation) => {
    const step = stepOf(operation.op, operation, settings, random)
    return mayHaveLost(options.bucket, operation.key) ? withTombstone(step) : step
  })
  const isWrite = mayWrite(options)
  // A retry of a transaction that only reads must get values, so it just runs again.
  const token = isWrite ? tokenOf(options) : null
  // A lock tells the length of the old value, but not that of its metadata.
  const comparesMeta = ({ content }: KeyOperation): boolean =>
    growthBytesMax !== undefined && (content?.meta.length ?? 0) > 0
  const readByOps = ops.filter((one) => one.op === 'get' || one.op === 'increment' || comparesMeta(one))
  let results: StepResult[] = []
  let givenBytes = 0
  return {
    keys: unlockedKeys ? keys.filter((key) => !unlockedKeys.has(key)) : keys,
    unlockedKeys: [...(unlockedKeys ?? [])],
    reads: new Set(program && !onlyOverwrites ? keys : readByOps.map(({ key }) => key)),
    checks: new Set(ops.filter(({ op }) => op === 'check').map(({ key }) => key)),
    mayWrite: isWrite,
    mayAddData: program ? isWrite : ops.some(({ op }) => op === 'put' || op === 'increment'),
    valueBytesMax,
    growthBytesMax,
    exempt: options.exempt,
    hasFallback: options.hasFallback,
    storedOnly: options.storedOnly,
    commitMs,
    token,
    ageMs: token === null ? 0 : (options.retryAgeMs ?? 0),
    failsOn(cells) {
      // Only leading checks are tried, and only conditions that an expiry cannot make true.
      for (const [at, { op, key }] of ops.entries()) {
        const cell = cells.get(key)
        const step = steps[at] as Step
        if (op !== 'check' || cell === undefined) return false
        if (step.condition !== 'absent' && applyStep(cell, step, 0).result.status === 'unmet') return true
      }
      return false
    },
    checkOf(key, cells) {
      const at = ops.findIndex((operation) => operation.op !== 'check' || !cells.has(operation.key))
      const isNext = ops[at]?.op === 'check' && ops[at].key === key
      return isNext && steps[at]?.condition === 'version' ? steps[at] : null
    },
    async compute(before, nowMs) {
      if (program) {
        givenBytes = before.values().reduce((sum, { value }) => sum + (value?.content.bytes.length ?? 0), 0)
        return { cells: await program(before, nowMs), verdict: COMMITTED }
      }
      const cells = new Map(before)
      let readBytes = 0
      results = []
      for (const [at, step] of steps.entries()) {
        const operation = ops[at] as KeyOperation
        const { cell, result } = applyStep(cells.get(operation.key) as Cell, step, nowMs)
        results.push(result)
        if (hasFailed(operation, result))
          return { cells: before, verdict: at * VERDICTS + STATUSES.indexOf(result.status) }
        readBytes += result.content?.bytes.length ?? 0
        cells.set(operation.key, cell)
      }
      return readBytes > READ_BYTES_MAX ? READS_TOO_LARGE : { cells, verdict: COMMITTED }
    },
    outcomeOf(verdict, isReplayed, diagnostics) {
      const outcomeAt = (result: StepResult, at: number): OperationOutcome => {
        const operation = ops[at] as KeyOperation
        return outcomeOf(operation.op, operation, result, { receipt: diagnostics.receipt })
      }
      if (verdict === COMMITTED)
        return {
          type: 'committed',
          results: isReplayed ? null : results.map(outcomeAt),
          readBytes: givenBytes,
          ...diagnostics,
        }
      const index = Math.floor(verdict / VERDICTS)
      const status = STATUSES[verdict % VERDICTS] as Status
      const failure = outcomeAt(isReplayed ? { ...UNKNOWN_STATE, status } : (results[index] as StepResult), index)
      return { type: 'aborted', index, failure, isReplayed, ...diagnostics }
    },
  }
}

function hasFailed(operation: KeyOperation, { status }: StepResult): boolean {
  return status !== 'done' && !(status === 'absent' && isReading(operation))
}

/**
 * The idempotency token of a transaction. The fingerprint covers every operation with its key, operand and condition.
 * As for one write, it leaves out TTLs.
 */
function tokenOf({ bucket, key: anchor, idempotencyKey, ops }: TransactOptions): CommandToken | null {
  if (idempotencyKey === undefined) return null
  const parts = ops.map(({ op, key, by, precondition, content }) => {
    const operand = content ? idempotencyTokenOf('', '', '', content).fingerprint : String(by)
    return [op, key, operand, precondition]
  })
  const bytes = Buffer.from(JSON.stringify(parts))
  return commandTokenOf(bucket, anchor, idempotencyKey, { ...EMPTY, contentType: 'transaction', bytes })
}
