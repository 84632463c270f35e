import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import {
  beginWrite,
  mayProveNotApplied,
  tallyWrite,
  writeCounts,
  writeVerdict,
} from '../../../src/core/quorum/write-tally.ts'
import type { WriteEvent, WriteTally, WriteParams } from '../../../src/core/quorum/write-tally.ts'

const PARAMS: WriteParams = {
  primaries: ['a', 'b', 'c'],
  fallbacks: ['d', 'e'],
  required: 2,
  sloppy: true,
}
const STRICT: WriteParams = { ...PARAMS, sloppy: false }

// Transcript notation: a+ acknowledged, a~ acknowledged without fsync, d>a hint for a, a! refused (full), a#x refused
// permanently with reason x, a? failed, a/ unreachable, a. sent, | deadline.
function event(behaviour: string): WriteEvent {
  const replica = behaviour[0] ?? ''
  switch (behaviour[1] ?? '|') {
    case '+':
      return { type: 'acknowledged', replica, durable: true }
    case '~':
      return { type: 'acknowledged', replica, durable: false }
    case '>':
      return { type: 'hinted', replica, hintFor: behaviour[2] ?? '', durable: true }
    case '!':
      return { type: 'refused', replica, reason: 'storage-full', absent: true }
    case '#':
      return { type: 'refused', replica, reason: behaviour.slice(2), absent: false }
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

function played(transcript: string, params: WriteParams = PARAMS): WriteTally {
  const script = transcript.split(' ').filter((behaviour) => behaviour !== '')
  return script.reduce((tally, behaviour) => tallyWrite(tally, event(behaviour)), beginWrite(params))
}

function verdict(transcript: string, params: WriteParams = PARAMS): string {
  const result = writeVerdict(played(transcript, params))
  if (result.state !== 'failed') return result.state
  return `${result.state} ${result.outcome}${result.reason === null ? '' : ` ${result.reason}`}`
}

describe('a write', () => {
  test.each([
    ['', 'pending'],
    ['a. b. c. a+', 'pending'],
    ['a. b. c. a+ b+', 'met'],
    ['a+ a+ a+', 'pending'], // a duplicate reply counts once
    ['x+ y+', 'pending'], // unknown nodes
    ['d+ e+', 'pending'], // a fallback does not acknowledge for itself
    ['a. b. c. a+ b? c?', 'pending'], // fallbacks may still store hints
    ['a. b. c. a+ b? c? d>b', 'met'],
    ['a? d>a e>a', 'pending'], // two hints for one replica are one copy
    ['a? d>a d>b', 'pending'], // one fallback is one copy
    ['a? d>a a+', 'pending'], // a replica and its hint are one copy
    ['a? d>a a+ b+', 'met'],
    ['a/ b/ d>a e>b', 'met'],
    ['a~ b~', 'met'], // a memory-only bucket acknowledges without an fsync
    ['a~ b~ a+ b+', 'met'],
    ['a? b? a+ b+', 'met'], // late acknowledgements
  ])('sloppy %j is %s', (transcript, expected) => expect(verdict(transcript)).toBe(expected))

  test.each([
    ['a. b. c. a+ d>b e>c', 'pending'], // hints never count
    ['a. b. c. a+ b? c?', 'failed unknown'],
    ['a. b. c. a+ b/', 'pending'],
    ['a. b. c. a+ b/ c!', 'failed unknown'], // a holds it
    ['a/ b/', 'failed not-applied'], // nothing was sent
    ['a/ b/ c.', 'failed unknown'],
    ['a. b. c. a! b!', 'failed unknown'], // c was sent and may still act
    ['a. b. c. a! b! c!', 'failed not-applied storage-full'],
    ['a. b. c. a#siblings b#siblings c#siblings', 'failed not-applied siblings'],
    ['a. b. c. a#siblings b! c!', 'failed not-applied'],
    ['a. b. c. a#siblings b#siblings c/', 'failed not-applied siblings'],
    ['a. b. c. a? a. a! b! c!', 'failed unknown'], // the first attempt may have arrived
    ['a. a! a. b! c! |', 'failed unknown'], // the second attempt is in flight
    ['a. a! a. a+ b. b+', 'met'], // refused first, then accepted
    ['a. a+ |', 'failed unknown'],
    ['|', 'failed not-applied'],
    ['a. |', 'failed unknown'],
  ])('strict %j is %s', (transcript, expected) => expect(verdict(transcript, STRICT)).toBe(expected))

  test('fails at once if its primary replicas refuse permanently, even with fallbacks available', () => {
    expect(verdict('a. b. c. a#siblings b#siblings')).toBe('failed unknown')
    expect(verdict('a. b. c. a#siblings b#siblings c#siblings')).toBe('failed not-applied siblings')
    expect(verdict('a. b. c. a! b! c!')).toBe('pending')
    expect(verdict('a. b. c. a! b! c! d! e!')).toBe('failed not-applied storage-full')
  })

  test('lists every reason it was refused for', () => {
    const result = writeVerdict(played('a. b. c. a#siblings b! c!', STRICT))
    expect(result).toMatchObject({ reason: null, reasons: ['siblings', 'storage-full'] })
  })

  test('counts the replies for its receipt', () => {
    expect(writeCounts(played('a+ b? d>b c~'))).toEqual({
      acknowledged: 2,
      primaries: 2,
      fallbackCount: 0,
      replied: 3,
      hinted: 1,
      durable: 2,
      durablePrimaries: 1,
    })
    expect(writeCounts(played('a+ b? d>b'))).toMatchObject({ acknowledged: 2, primaries: 1, fallbackCount: 1 })
    expect(writeCounts(played('a+ b? d>b b+', { ...PARAMS, required: 3 }))).toMatchObject({
      acknowledged: 2,
      primaries: 2,
      fallbackCount: 0,
      hinted: 1,
    })
    expect(writeCounts(played('a~ b~'))).toMatchObject({ acknowledged: 2, durable: 0 })
  })
})

const anyAnswer = fc.oneof(
  fc
    .tuple(fc.constantFrom('a', 'b', 'c', 'd', 'e'), fc.constantFrom('+', '~', '!', '?', '/', '.'))
    .map((w) => w.join('')),
  fc.tuple(fc.constantFrom('d', 'e'), fc.constant('>'), fc.constantFrom('a', 'b', 'c')).map((w) => w.join('')),
)
const anyAnswers = fc.array(anyAnswer, { maxLength: 24 })
const anyParams = fc.record({
  primaries: fc.constant(PARAMS.primaries),
  fallbacks: fc.constant(PARAMS.fallbacks),
  required: fc.integer({ min: 1, max: 3 }),
  sloppy: fc.boolean(),
})

describe('for any sequence of events', () => {
  test('repeating events changes nothing', async () => {
    await fc.assert(
      fc.property(anyAnswers, anyParams, (script, params) => {
        const answers = script.filter((behaviour) => !behaviour.endsWith('.'))
        const once = writeVerdict(played(answers.join(' '), params))
        expect(writeVerdict(played([...answers, ...answers].join(' '), params)).counts).toEqual(once.counts)
      }),
    )
  })

  test('the order of acknowledgements and failures does not matter', async () => {
    await fc.assert(
      fc.property(anyAnswers, anyParams, fc.func(fc.integer()), (script, params, weigh) => {
        // Only a fallback's first hint counts, so give each fallback a single primary replica.
        const answers = script.filter((w) => !w.endsWith('.') && (w[1] !== '>' || w[2] === (w[0] === 'd' ? 'a' : 'b')))
        const shuffled = answers.toSorted((x, y) => weigh(x) - weigh(y))
        expect(verdict([...answers, '|'].join(' '), params)).toBe(verdict([...shuffled, '|'].join(' '), params))
      }),
    )
  })

  test('met is final and needs W distinct nodes, which must be primary replicas unless sloppy', async () => {
    await fc.assert(
      fc.property(anyAnswers, anyParams, (script, params) => {
        let [tally, met] = [beginWrite(params), false]
        const holders = new Set<string>()
        for (const behaviour of script) {
          tally = tallyWrite(tally, event(behaviour))
          if (behaviour[1] === '+' || behaviour[1] === '~') {
            if (params.primaries.includes(behaviour[0]!)) holders.add(behaviour[0]!)
          }
          if (behaviour[1] === '>' && params.sloppy) holders.add(behaviour[0]!)
          const now = writeVerdict(tally).state === 'met'
          if (met) expect(now).toBe(true)
          met = now
          if (now) expect(holders.size).toBeGreaterThanOrEqual(params.required)
        }
      }),
    )
  })

  test('not-applied is never claimed where a replica may hold the write', async () => {
    await fc.assert(
      fc.property(anyAnswers, anyParams, (script, params) => {
        const result = writeVerdict(played([...script, '|'].join(' '), params))
        // Whether any replica accepted the write, failed, or still has a request in flight.
        const mayHold = script.some((behaviour, i) => {
          if (behaviour[1] === '+' || behaviour[1] === '~') return params.primaries.includes(behaviour[0]!)
          if (behaviour[1] === '>' || behaviour[1] === '?') return true
          return behaviour[1] === '.' && !script.slice(i + 1).some((later) => later[0] === behaviour[0])
        })
        if (result.state === 'failed' && mayHold) expect(result.outcome).toBe('unknown')
      }),
    )
  })

  test('a write is pending only while W can still be met', async () => {
    await fc.assert(
      fc.property(anyAnswers, anyParams, (script, params) => {
        const tally = played(script.join(' '), params)
        if (writeVerdict(tally).state !== 'pending') return
        // The best case: every replica without a final reply accepts.
        const open = [...params.primaries, ...params.fallbacks].filter((name) => {
          const entry = tally.replicas.find(({ replica }) => replica === name)
          return entry === undefined || entry.state === 'in-flight'
        })
        let best = tally
        for (const primary of params.primaries)
          if (open.includes(primary)) best = tallyWrite(best, event(`${primary}+`))
        for (const fallback of params.fallbacks) {
          const entry = (primary: string) => best.replicas.find(({ replica }) => replica === primary)
          const bare = params.primaries.find(
            (primary) =>
              entry(primary)?.state !== 'acknowledged' &&
              !best.replicas.some((other) => other.state === 'hinted' && other.hintFor === primary),
          )
          if (open.includes(fallback) && bare !== undefined) best = tallyWrite(best, event(`${fallback}>${bare}`))
        }
        expect(writeVerdict(best).state).toBe('met')
      }),
    )
  })
})

describe('whether a failed write is worth waiting for', () => {
  test.each([
    ['a. b. c. a#siblings b#siblings', true], // c may refuse as well: then nothing was applied
    ['a. b. c/ a#siblings', true],
    ['a. b. c. a#siblings b#siblings c#siblings', false],
    ['a. b. c. a#siblings b?', false], // b may hold the write, whatever c replies
    ['a. b. c. a#siblings b+', false],
    ['a. b. c. d. a! d>a b#siblings', false],
    ['a. b. c. a#siblings b#siblings |', false],
    ['a/ b/ c.', false], // no replica has refused, so a refusal from c is not expected
  ])('%j: %s', (transcript, expected) => expect(mayProveNotApplied(played(transcript, STRICT))).toBe(expected))
})
