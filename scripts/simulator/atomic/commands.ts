// Generates the commands that only the Redis port sends. Each step comes with its meaning for the linearizability checker.

import { GET, type Step, type StepResult } from '../../../src/extensions/key-commands/model/steps.ts'
import type { Expiry, Step as Meaning, Operation } from '../checkers/atomic/linearizability.ts'
import type { SeededRandom } from '../../../src/simulator/machines/seeded-random.ts'
import { TTLS_MS } from './plan.ts'
import type { Program } from '../../../src/simulator/atomic/programs.ts'
import { type Answer, answerOfStep, contentOf } from '../../../src/simulator/atomic/values.ts'

export interface AtomicKey {
  readonly name: string
  /** Whether writes may have idempotency keys. The register then stays for minutes after a delete. */
  readonly remembers: boolean
  readonly operations: Operation[]
  /** The operations that failed for certain. A snapshot may have one that was still in flight. */
  readonly notApplied: Operation[]
  /** The value that some client saw last, for conditional writes. */
  seen: { readonly etag: string; readonly value: number } | null
  appends: number
}

export interface Generated {
  readonly step: Step
  /** The bounds of an expiry are known only once the command has ended. */
  readonly meaning: (expiryOf: (ttlMs: number | null) => Expiry | null) => Meaning
}

const OPS = ['get', 'strlen', 'put', 'replace', 'append', 'increment', 'touch', 'touch', 'delete'] as const
const PROGRAMS = ['limit', 'limit', 'limit', 'limit', 'release', 'renew', 'put-and-delete'] as const
const CONDITIONS = ['always', 'always', 'always', 'exists', 'absent'] as const
const EXPIRY_CONDITIONS = ['has-ttl', 'no-ttl', 'extends', 'shortens', 'shortens-existing-ttl'] as const
/** Most values then have room for one append, and all remain safe integers. */
const LENGTH_MAX = 14

/** What WATCH sends. */
export const STAT: Generated = { step: { ...GET, op: 'strlen' }, meaning: () => ({ op: 'get' }) }

export function guardOf(revision: number): Generated {
  return {
    step: { ...STAT.step, condition: 'revision', versions: [revision] },
    meaning: () => ({ op: 'get', condition: { revision } }),
  }
}

export function randomCommand(random: SeededRandom, key: AtomicKey, writesHashes: boolean): readonly Generated[] {
  const programRate = random.pick([0, 0, 0.5, 1, 1])
  return Array.from({ length: random.pick([1, 1, 2, 3]) }, () =>
    random.chance(programRate) ? randomProgram(random, key) : randomStep(random, key, writesHashes),
  )
}

function randomStep(random: SeededRandom, key: AtomicKey, writesHashes: boolean): Generated {
  const op = random.pick(OPS)
  const ttlMs = random.pick(TTLS_MS)
  const amount = random.integer(1, 2 ** 31)
  const condition = op === 'touch' ? random.pick(EXPIRY_CONDITIONS) : random.pick(CONDITIONS)
  const needsString = op === 'append' || random.chance(0.5)
  const common = { condition, needsString }
  const step: Step = { ...GET, op, condition, ttlMs, ...(needsString && { needsString }) }
  switch (op) {
    case 'get':
    case 'strlen':
    case 'delete':
      return { step, meaning: () => ({ ...common, op: op === 'delete' ? op : 'get' }) }
    case 'touch':
      return { step, meaning: (expiryOf) => ({ ...common, op, expiry: expiryOf(ttlMs) }) }
    case 'increment':
      return {
        step: { ...step, by: BigInt(amount) },
        meaning: (expiryOf) => ({ ...common, op, by: amount, expiry: expiryOf(ttlMs) }),
      }
    case 'put':
    case 'replace': {
      const value = writesHashes && random.chance(0.4) ? -amount : amount
      return {
        step: { ...step, content: contentOf(value) },
        meaning: (expiryOf) => ({ ...common, op, value, expiry: expiryOf(ttlMs) }),
      }
    }
    case 'append': {
      // A counter instead of random digits: appending to an absent key makes these four digits its value, and values must
      // not repeat.
      const value = 1000 + key.appends++
      return {
        step: { ...step, content: contentOf(value), by: BigInt(LENGTH_MAX) },
        meaning: () => ({ ...common, op, value, lengthMax: LENGTH_MAX }),
      }
    }
  }
}

function randomProgram(random: SeededRandom, { seen }: AtomicKey): Generated {
  const name = random.pick(PROGRAMS)
  const operand = name === 'limit' ? random.pick([2 ** 32, 2 ** 50]) : (seen?.value ?? 0)
  return programOf({ name, operand, amount: random.integer(1, 2 ** 31), ttlMs: random.pick(TTLS_MS) })
}

export function programOf(program: Program): Generated {
  const { name, operand } = program
  const content = { contentType: '', meta: [], bytes: Buffer.from(JSON.stringify(program)) }
  return {
    step: { ...GET, op: 'program', content },
    meaning: (expiryOf) => {
      const expiry = expiryOf(program.ttlMs)
      if (name === 'put-and-delete') return { op: name }
      if (name === 'limit') return { op: 'increment', condition: { below: operand }, by: program.amount, expiry }
      return { op: name === 'renew' ? 'touch' : 'delete', condition: { value: operand }, expiry }
    },
  }
}

/** `isRemembered`: the command had an idempotency key. */
export function answerOfCommand(steps: readonly Step[], results: readonly StepResult[], isRemembered: boolean): Answer {
  const { revision, version } = results.at(-1) as StepResult
  // Programs are committed together, so their revisions are provisional, as is that of a key without a register.
  const isFixed = isRemembered || (version > 0 && steps.every(({ op }) => op !== 'program'))
  const answers = results.map((result, at) =>
    // A remembered result has no expiry.
    isRemembered ? { isMet: true, existed: result.existed } : answerOfStep(steps[at] as Step, result),
  )
  return { isMet: true, results: answers, ...(isFixed && { revision }) }
}
