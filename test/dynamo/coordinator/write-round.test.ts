// When a write that has met W is reported, if it has done so only with a hint or with a resyncing replica.

import { expect, test } from 'vitest'
import { OverdueMembers } from '../../../src/dynamo/coordinator/overdue-members.ts'
import { EarlyHedges } from '../../../src/dynamo/coordinator/replicas/early-hedges.ts'
import { FanOut } from '../../../src/dynamo/coordinator/replicas/fan-out.ts'
import { FullReplicas } from '../../../src/dynamo/coordinator/replicas/full-replicas.ts'
import type { WriteAnswer } from '../../../src/dynamo/coordinator/replicas/replica-answers.ts'
import type { Replicas } from '../../../src/dynamo/coordinator/replicas/replicas.ts'
import type { WriteRoundResult } from '../../../src/dynamo/coordinator/write-result.ts'
import { WriteRound } from '../../../src/dynamo/coordinator/write/write-round.ts'
import { SimulatedProcess } from '../../../src/simulator/machines/simulated-process.ts'
import { VirtualTime } from '../../../src/simulator/machines/virtual-clock.ts'
import { A, version, write } from '../replica/memory-primary.ts'

const HEDGE_MS = 100
const FROZEN = 10_000
const PRIMARIES = ['a', 'b', 'c']

interface Script {
  /** How long each member takes to answer. The fallbacks `f` and `g` take 1 ms, and any other member is unreachable. */
  readonly delaysMs: Readonly<Record<string, number>>
  readonly w?: number
  readonly resyncing?: string
  readonly overdue?: string
  readonly failing?: string
  /** The primaries of the other ring layout, if the partition is moving. */
  readonly others?: readonly string[]
  readonly timeoutMs?: number
  /** When the link to `c` comes back. The write then uses no fallbacks. */
  readonly linkOfCAt?: number
}

/** Returns the time of the verdict, which must be `met`, and the primaries that had acknowledged by then. */
async function play({ w = 2, others, timeoutMs = 1000, linkOfCAt, ...script }: Script): Promise<[number, string]> {
  const time = new VirtualTime()
  const { clock } = new SimulatedProcess(time, 'x')
  const delaysMs: Script['delaysMs'] = { f: 1, g: 1, ...script.delaysMs }
  const answerOf = (member: string, hintFor: string | null): WriteAnswer => {
    const prior = { durable: true, hadLiveValue: false, siblings: 1 }
    if (member === script.failing) return { type: 'failed' }
    if (hintFor !== null) return { type: 'hinted', ...prior }
    const resyncing = member === script.resyncing
    return { type: 'written', stored: true, context: null, refused: [], bootstrapping: false, resyncing, ...prior }
  }
  const replicas: Pick<Replicas, 'write' | 'reachable' | 'full'> = {
    full: new FullReplicas(
      () => 'x',
      () => false,
    ),
    reachable: (member) => member in delaysMs && (member !== 'c' || time.now >= (linkOfCAt ?? 0)),
    write: (member, hintFor, { done }) =>
      void time.after(delaysMs[member]!, () => done(answerOf(member, hintFor), member)),
  }
  const overdue = new OverdueMembers()
  if (script.overdue) overdue.add(script.overdue)
  const { promise, resolve } = Promise.withResolvers<WriteRoundResult>()
  const round = new WriteRound(
    { replicas: replicas as Replicas, clock, exactClock: clock, keepHint: () => {}, onFullyReplicated: () => {} },
    {
      primaries: PRIMARIES,
      writeTargets: [...new Set([...PRIMARIES, ...(others ?? [])])],
      fallbacks: ['f', 'g'],
      others: others ? { primaries: others, w, bucketR: 2, bucketW: w } : null,
      w,
      sloppy: linkOfCAt === undefined,
      overdue,
      deadlineAt: timeoutMs,
    },
    {
      name: { partition: 3, bucket: 'b', key: 'k' },
      keyState: write(version({ actor: A, counter: 1 }, 'v')),
      intent: 'client',
      durable: true,
    },
    { explanation: null, onVerdict: resolve, onRoundEnd: () => {} },
  )
  const hedges = new EarlyHedges({ silent: new Set(), reachable: replicas.reachable })
  new FanOut(clock, timeoutMs, HEDGE_MS, hedges).run(round)
  if (linkOfCAt !== undefined) time.after(linkOfCAt, () => hedges.wake())
  const { verdict, written } = await time.runToCompletion(promise, 5000)
  expect(verdict.state).toBe('met')
  return [time.now, written.map(({ member }) => member).join(' ')]
}

test.each<[string, Script, number, string]>([
  ['waits for no third primary', { delaysMs: { a: 2, b: 3, c: 50 } }, 3, 'a b'],
  ['asks a primary whose link comes back', { delaysMs: { a: 2, b: FROZEN, c: 3 }, linkOfCAt: 300 }, 303, 'a c'],
  ['prefers the second primary to a hint', { delaysMs: { a: 2, b: 50 } }, 50, 'a b'],
  ['prefers a primary to a hint at W=1', { delaysMs: { a: 50 }, w: 1 }, 50, 'a'],
  ['counts a hint at once if the primaries cannot make W', { delaysMs: { a: 50, b: 2 }, w: 3 }, 50, 'b a'],
  ['counts hints at once if only one primary is left', { delaysMs: { a: 50 } }, 1, ''],
  ['counts a hint as soon as the awaited primary fails', { delaysMs: { a: 2, b: 50 }, failing: 'b' }, 50, 'a'],
  ['counts a hint after the hedge delay', { delaysMs: { a: 60, b: FROZEN } }, HEDGE_MS, 'a'],
  [
    'waits only one hedge delay for two frozen primaries',
    { delaysMs: { a: 2, b: FROZEN, c: FROZEN } },
    HEDGE_MS + 1,
    'a',
  ],
  ['waits for at most half of a short timeout', { delaysMs: { a: 2, b: FROZEN }, timeoutMs: 40 }, 20, 'a'],
  ['does not wait again for an overdue primary', { delaysMs: { a: 2, b: FROZEN }, overdue: 'b' }, 1, ''],
  [
    'prefers the second primary to the hint for an overdue one',
    { delaysMs: { a: 2, b: 50, c: FROZEN }, overdue: 'c' },
    50,
    'a b',
  ],
  ['prefers the third primary to a resyncing one', { delaysMs: { a: 2, b: 3, c: 50 }, resyncing: 'a' }, 50, 'a b c'],
  [
    'counts a resyncing primary after the hedge delay',
    { delaysMs: { a: 2, b: 3, c: FROZEN }, resyncing: 'a' },
    HEDGE_MS,
    'a b',
  ],
  ['prefers a resyncing primary to a hint', { delaysMs: { a: 2, b: 50 }, resyncing: 'a' }, 50, 'a b'],
  [
    'counts each ring layout by itself, and not the primaries of both together',
    { delaysMs: { a: 2, b: 3, c: 4, d: 50 }, others: ['a', 'd', 'e'], resyncing: 'b', overdue: 'd' },
    4,
    'a b c',
  ],
  [
    'waits for a primary of the other ring layout in place of a resyncing one',
    { delaysMs: { a: 2, b: 3, c: 4, d: 50, e: FROZEN }, others: ['a', 'd', 'e'], resyncing: 'a' },
    HEDGE_MS,
    'a b c d',
  ],
])('a write %s', async (_, script, atMs, written) => expect(await play(script)).toEqual([atMs, written]))
