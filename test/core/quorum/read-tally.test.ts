import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { beginRead, readCounts, readVerdict, tallyRead } from '../../../src/core/quorum/read-tally.ts'
import type { ReadEvent, ReadTally, ReadParams } from '../../../src/core/quorum/read-tally.ts'

const PARAMS: ReadParams = { primaries: ['a', 'b', 'c'], fallbacks: ['d', 'e'], required: 2, sloppy: true }
const STRICT: ReadParams = { ...PARAMS, sloppy: false }

// Transcript notation: a+ answered, a~ answered while bootstrapping, d> answered as a fallback, a! refused, a? failed,
// a/ unreachable, a. sent, | deadline.
function event(behaviour: string): ReadEvent {
  const replica = behaviour[0] ?? ''
  switch (behaviour[1] ?? '|') {
    case '+':
      return { type: 'answered', replica, bootstrapping: false }
    case '~':
      return { type: 'answered', replica, bootstrapping: true }
    case '>':
      return { type: 'stood-in', replica }
    case '!':
      return { type: 'refused', replica, reason: 'not-serving' }
    case '?':
      return { type: 'failed', replica }
    case '/':
      return { type: 'unreachable', replica }
    case '.':
      return { type: 'sent', replica }
    default:
      return { type: 'deadline' }
  }
}

function played(transcript: string, params: ReadParams = PARAMS): ReadTally {
  const answers = transcript.split(' ').filter((behaviour) => behaviour !== '')
  return answers.reduce((tally, behaviour) => tallyRead(tally, event(behaviour)), beginRead(params))
}

const verdict = (transcript: string, live: boolean, params: ReadParams = PARAMS): string =>
  readVerdict(played(transcript, params), live).state

describe('a read', () => {
  test.each([
    ['', 'pending', 'pending'],
    ['a+', 'pending', 'pending'],
    ['a+ b+', 'met', 'met'],
    ['a+ a+', 'pending', 'pending'], // a duplicate reply counts once
    ['a+ x+ d+', 'pending', 'pending'], // x is unknown, and d is not a primary replica
    ['a+ b~ c.', 'pending', 'pending'], // a bootstrapping replica does not count toward R
    ['a+ b~ c~', 'failed', 'failed'], // and no fallback counts for it
    ['a+ b~ b+', 'met', 'met'], // b has finished bootstrapping
    ['a+ b/ c/ d>', 'met', 'pending'], // a fallback counts for a value, never for "not found"; e is still open
    ['a+ b/ c/ d> e>', 'met', 'failed'],
    ['a+ b/ c/ d> e?', 'met', 'failed'],
    ['a/ b/ c/ d> e>', 'met', 'failed'],
    ['a~ b~ c/ d> e>', 'failed', 'failed'], // one absent replica allows only one fallback
    ['a? b? c? d? e?', 'failed', 'failed'],
    ['a+ |', 'failed', 'failed'],
    ['a? a+ b+', 'met', 'met'], // late answers
    ['a+ a? b+', 'met', 'met'], // a later failure does not undo an answer
  ])('sloppy %j is %s with a live value, %s without', (transcript, live, dead) => {
    expect(verdict(transcript, true)).toBe(live)
    expect(verdict(transcript, false)).toBe(dead)
  })

  test.each([
    ['a+ b/ d> e>', 'pending'],
    ['a+ b/ c/ d> e>', 'failed'],
    ['a+ b? c+', 'met'],
    ['a! b!', 'failed'],
  ])('strict %j is %s', (transcript, expected) => {
    expect(verdict(transcript, true, STRICT)).toBe(expected)
    expect(verdict(transcript, false, STRICT)).toBe(expected)
  })

  test('lists the replicas that count, primary replicas first', () => {
    expect(readCounts(played('a/ d> b+ c~'), true)).toEqual({
      counted: ['b', 'd'],
      primaries: 1,
      fallbackCount: 1,
    })
    expect(readCounts(played('d> e> a+ b+ c+'), true).counted).toEqual(['a', 'b', 'c'])
  })
})

const anyAnswers = fc.array(
  fc
    .tuple(fc.constantFrom('a', 'b', 'c', 'd', 'e'), fc.constantFrom('+', '~', '>', '!', '?', '/', '.'))
    .map((w) => w.join('')),
  { maxLength: 24 },
)
const anyParams = fc.record({
  primaries: fc.constant(PARAMS.primaries),
  fallbacks: fc.constant(PARAMS.fallbacks),
  required: fc.integer({ min: 1, max: 3 }),
  sloppy: fc.boolean(),
})

describe('for any sequence of events', () => {
  test('only distinct replicas that answered and are not bootstrapping count, and at most N', async () => {
    await fc.assert(
      fc.property(anyAnswers, anyParams, fc.boolean(), (answers, params, live) => {
        const { counted } = readCounts(played(answers.join(' '), params), live)
        expect(new Set(counted).size).toBe(counted.length)
        expect(counted.length).toBeLessThanOrEqual(params.primaries.length)
        for (const name of counted) {
          if (params.primaries.includes(name)) expect(answers).toContain(`${name}+`)
          else expect(params.sloppy && live && answers.includes(`${name}>`)).toBe(true)
        }
      }),
    )
  })

  test('met is final, and failed means that no outstanding reply could help', async () => {
    await fc.assert(
      fc.property(anyAnswers, anyParams, (answers, params) => {
        let [tally, met] = [beginRead(params), false]
        for (const behaviour of answers) {
          tally = tallyRead(tally, event(behaviour))
          const { state } = readVerdict(tally, false)
          if (state === 'failed') {
            const best = [...params.primaries, ...params.fallbacks].reduce((best, name) => {
              const known = best.replicas.find(({ replica }) => replica === name)
              if (known !== undefined && known.state !== 'in-flight') return best
              return tallyRead(best, event(params.primaries.includes(name) ? `${name}+` : `${name}>`))
            }, tally)
            const open =
              best.replicas.length > tally.replicas.length || tally.replicas.some((e) => e.state === 'in-flight')
            expect(readVerdict(best, open).state).toBe('failed')
          }
          if (met) expect(state).toBe('met')
          met = state === 'met'
        }
      }),
    )
  })
})
