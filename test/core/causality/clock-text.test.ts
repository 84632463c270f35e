// A clock in words is its context, decoded.

import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { lastActorOf } from '../../../src/core/causality/actor.ts'
import { ClockText } from '../../../src/core/causality/clock-text.ts'
import { DotSet } from '../../../src/core/causality/dot-set.ts'

const ACTORS = ['1a', '1b', '2a', '2b', '3a', '3b'].map((digits) => `0000${digits}`.padEnd(16, '0'))
const actor = fc.constantFrom(...ACTORS)
/** Members may be named like an actor or like the entry of the retired ones, and may repeat a number. */
const member = fc.constantFrom('node-1', 'node-10', 'node-1.p2', '1-3', 'retired', ...ACTORS.slice(4))
const texts = fc
  .uniqueArray(fc.record({ actor, member, number: fc.integer({ min: 1, max: 2 }) }), { selector: (name) => name.actor })
  .map((names) => new ClockText(ACTORS, names))
const contexts = fc
  .tuple(
    fc.nat(2),
    fc.array(fc.record({ actor, counter: fc.integer({ min: 1, max: 5 }) }), { maxLength: 30, size: 'max' }),
  )
  .map(([epoch, dots]) => DotSet.retiredUpTo(lastActorOf(epoch)).union(DotSet.of(...dots)))

/** Reads a clock by the rules of the manual. */
function parse(clock: string, actorByLabel: ReadonlyMap<string, string>): DotSet {
  const seen = DotSet.empty()
  for (const entry of clock.split(', ').filter(Boolean)) {
    const [label = '', counters = ''] = entry.split(':')
    if (counters === 'all') {
      seen.addAll(DotSet.retiredUpTo(lastActorOf(Number(label.replace('retired@', '')))))
      continue
    }
    for (const range of counters.includes('-') ? counters.split('+') : [`1-${counters}`]) {
      const [from = 0, to = 0] = range.split('-').map(Number)
      for (let counter = from; counter <= to; counter++) seen.add({ actor: actorByLabel.get(label)!, counter })
    }
  }
  return seen
}

test('the words name exactly the dots of the context, sorted, whatever the names are', async () => {
  const property = fc.property(texts, contexts, (text, seen) => {
    const actorByLabel = new Map(ACTORS.map((actor) => [text.dot({ actor, counter: 1 }).slice(0, -2), actor]))
    expect(actorByLabel.size).toBe(ACTORS.length)
    const clock = text.clock(seen, Infinity)
    expect(parse(clock, actorByLabel).equals(seen), clock).toBe(true)
    const labels = clock.match(/\S+(?=:\d)/g) ?? []
    expect(labels).toEqual(labels.toSorted())
  })
  await fc.assert(property, { numRuns: 500 })
})

test('a clock beyond the limit keeps whole entries, and counts the others', async () => {
  const property = fc.property(texts, contexts, fc.integer({ min: 20, max: 120 }), (text, seen, charsMax) => {
    const whole = text.clock(seen, Infinity)
    const clock = text.clock(seen, charsMax)
    const entries = whole.split(', ')
    const kept = clock.split(', ').length - 1
    const cut = [...entries.slice(0, kept), `... (${entries.length - kept} more cut)`].join(', ')
    expect(clock.length).toBeLessThanOrEqual(charsMax)
    expect(clock).toBe(whole.length <= charsMax ? whole : cut)
  })
  await fc.assert(property)
})
