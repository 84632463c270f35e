import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { beginWrite, tallyWrite, writeVerdict } from '../../../src/core/quorum/write-tally.ts'
import { Acknowledgements } from '../../../src/dynamo/coordinator/write/acknowledgements.ts'
import type { Written } from '../../../src/dynamo/replica/write-reply.ts'

const primaries = ['a', 'b', 'c']
const fallbacks = ['d']
const WRITTEN: Written = {
  type: 'written',
  stored: true,
  durable: true,
  hadLiveValue: false,
  siblings: 1,
  context: null,
  refused: [],
  bootstrapping: false,
}

/** A primary is asked at its first place in `order`, and answers at its second. */
const round = fc.record({
  order: fc.oneof(
    fc.shuffledSubarray(primaries, { minLength: 3 }).map((answering) => [...primaries, ...answering]),
    fc.shuffledSubarray([...primaries, ...primaries], { minLength: 6 }),
  ),
  failing: fc.subarray(primaries),
  synced: fc.subarray(primaries),
  w: fc.integer({ min: 1, max: 3 }),
  sloppy: fc.boolean(),
})

test('counting gives the verdicts of a tally, and a result keeps the tally of its moment', async () => {
  await fc.assert(
    fc.property(round, ({ order, failing, synced, w, sloppy }) => {
      const answers = new Acknowledgements({ primaries, writeTargets: primaries, fallbacks, others: null, w, sloppy })
      let tally = beginWrite({ primaries, fallbacks, required: w, sloppy })
      const reported = []
      for (const [at, replica] of order.entries()) {
        const durable = synced.includes(replica)
        if (order.indexOf(replica) === at) {
          answers.noteSent(replica)
          tally = tallyWrite(tally, { type: 'sent', replica })
        } else if (failing.includes(replica)) {
          answers.note({ type: 'failed', replica })
          tally = tallyWrite(tally, { type: 'failed', replica })
        } else {
          answers.noteWritten(replica, { ...WRITTEN, durable }, false)
          tally = tallyWrite(tally, { type: 'acknowledged', replica, durable })
        }
        const verdict = answers.verdict()
        expect(verdict).toEqual(writeVerdict(tally))
        if (verdict.state !== 'pending') reported.push({ result: answers.result(verdict), expected: tally })
      }
      expect(answers.isOnAllPrimaries).toBe(failing.length === 0)
      for (const { result, expected } of reported) expect(result.tally()).toEqual(expected)
    }),
    { numRuns: 1000 },
  )
})
