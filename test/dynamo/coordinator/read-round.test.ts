// A read ends by its deadline, whichever replica hangs, and asks fallbacks only if the primaries are late.

import { expect, test } from 'vitest'
import { DotSet } from '../../../src/core/causality/dot-set.ts'
import { EarlyHedges } from '../../../src/dynamo/coordinator/replicas/early-hedges.ts'
import { FanOut } from '../../../src/dynamo/coordinator/replicas/fan-out.ts'
import type { ReadRoundResult } from '../../../src/dynamo/coordinator/read/read-result.ts'
import { ReadRound } from '../../../src/dynamo/coordinator/read/read-round.ts'
import type { ReadAnswer } from '../../../src/dynamo/coordinator/replicas/replica-answers.ts'
import type { Replicas } from '../../../src/dynamo/coordinator/replicas/replicas.ts'
import { SimulatedProcess } from '../../../src/simulator/machines/simulated-process.ts'
import { VirtualTime } from '../../../src/simulator/machines/virtual-clock.ts'

const EMPTY: ReadAnswer = {
  type: 'answered',
  keyState: null,
  same: false,
  missing: DotSet.empty(),
  bootstrapping: false,
  predatesMove: false,
  time: 1,
}

/** Returns the verdict, or `sloppy` if a fallback counted, and its time. Fallbacks answer sooner than `z`. */
async function verdictWhere(
  hangs: (member: string) => boolean,
  fallbacks: readonly string[] = [],
  linkOfZAt = 0,
): Promise<[string, number]> {
  const time = new VirtualTime()
  const { clock } = new SimulatedProcess(time, 'x')
  const replicas: Pick<Replicas, 'read' | 'reachable'> = {
    reachable: (member) => member !== 'z' || time.now >= linkOfZAt,
    read: (member, _question, _deadlineAt, done) => {
      if (!hangs(member)) time.after(member === 'z' ? 5 : 0, () => done(EMPTY))
    },
  }
  const { promise, resolve } = Promise.withResolvers<ReadRoundResult>()
  const round = new ReadRound(
    replicas,
    {
      self: 'x',
      name: { partition: 3, bucket: 'b', key: 'k' },
      conflict: 'siblings',
      primaries: ['x', 'y', 'z'],
      fallbacks,
      required: 2,
      sloppy: true,
      askAll: false,
      mustInclude: null,
      trace: null,
      isLive: () => true,
    },
    null,
    () => {},
    resolve,
  )
  const fanOut = new FanOut(clock, 1000, 100, new EarlyHedges({ silent: new Set(), reachable: replicas.reachable }))
  fanOut.run(round)
  if (linkOfZAt > 0) time.after(linkOfZAt, () => fanOut.hedges?.wake())
  const { verdict } = await time.runToCompletion(promise, 5000)
  return [verdict.counts.fallbackCount > 0 ? 'sloppy' : verdict.state, time.now]
}

test('the quorum is met at once when all replicas answer', async () =>
  expect(await verdictWhere(() => false)).toEqual(['met', 0]))

test('other replicas are asked when the local disk hangs', async () =>
  expect(await verdictWhere((member) => member === 'x')).toEqual(['met', 105]))

test('the read fails at the deadline when too few replicas answer', async () =>
  expect(await verdictWhere((member) => member !== 'y')).toEqual(['failed', 1000]))

test('the third primary takes the place of one that hangs, although a fallback would answer sooner', async () =>
  expect(await verdictWhere((member) => member === 'y', ['f'])).toEqual(['met', 105]))

test('a fallback is asked when the third primary has not answered within a hedge delay either', async () =>
  expect(await verdictWhere((member) => 'yz'.includes(member), ['f'])).toEqual(['sloppy', 200]))

test('a primary whose link comes back takes the place of one that hangs', async () =>
  expect(await verdictWhere((member) => member === 'y', [], 300)).toEqual(['met', 305]))
