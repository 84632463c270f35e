import { createHmac } from 'node:crypto'
import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { ByteWriter } from '../../../src/core/bytes.ts'
import {
  type CausalContext,
  CONTEXT_TOMBSTONES_MAX,
  CONTEXT_TOKEN_MAX,
  contextTokenLength,
  EMPTY_CONTEXT,
  openContext,
  SEAL_CHARS,
  sealContext,
  type Sealer,
  tombstonesToCarry,
  uniteContexts,
} from '../../../src/core/causality/context-token.ts'
import { IDEMPOTENCY_WINDOW_MS } from '../../../src/core/at-most-once/tokens.ts'
import { formatDot } from '../../../src/core/causality/dot.ts'
import { DotSet } from '../../../src/core/causality/dot-set.ts'
import { hybridFromMs } from '../../../src/core/causality/hybrid-clock.ts'
import { anyTokenTombstones, anyDotSet } from './arbitraries.ts'

const sealer: Sealer = {
  seal: (bucket, key, payload) =>
    createHmac('sha256', 'secret')
      .update(JSON.stringify([bucket, key, payload]))
      .digest('base64url')
      .slice(0, SEAL_CHARS),
  verify: (bucket, key, payload, seal) => sealer.seal(bucket, key, payload) === seal,
}

const anyContext: fc.Arbitrary<CausalContext> = fc.record({
  seen: anyDotSet,
  timestamp: fc.integer({ min: 0, max: Number.MAX_SAFE_INTEGER - 2 }),
  tokenTombstones: anyTokenTombstones,
})

const ALPHABET = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_'

describe('a context token', () => {
  test('opens to the sealed context and has the predicted length', async () => {
    await fc.assert(
      fc.property(anyContext, fc.string(), fc.string(), (context, bucket, key) => {
        const token = sealContext(context, bucket, key, sealer)!
        expect(token.length).toBe(contextTokenLength(context))
        const opened = openContext(token, bucket, key, sealer)!
        expect(opened.seen.equals(context.seen)).toBe(true)
        expect([opened.timestamp, opened.tokenTombstones]).toEqual([context.timestamp, context.tokenTombstones])
        expect(Buffer.from(token, 'base64url').toString('base64url')).toBe(token)
        expect(openContext(token, `${bucket}x`, key, sealer)).toBeNull()
        expect(openContext(token, bucket, `${key}x`, sealer)).toBeNull()
      }),
    )
  })

  test('is rejected if altered, truncated or not canonical', async () => {
    await fc.assert(
      fc.property(anyContext, fc.nat(62), (context, shift) => {
        const token = sealContext(context, 'b', 'k', sealer)!
        for (let at = 0; at < token.length; at++) {
          const other = ALPHABET[(ALPHABET.indexOf(token[at]!) + 1 + shift) % 64]!
          expect(openContext(token.slice(0, at) + other + token.slice(at + 1), 'b', 'k', sealer)).toBeNull()
          expect(openContext(token.slice(0, at), 'b', 'k', sealer)).toBeNull()
        }
        for (const also of [`${token}=`, `${token}A`, ` ${token}`, `${token}\n`, token.replace(/.$/, '+')]) {
          expect(openContext(also, 'b', 'k', sealer)).toBeNull()
        }
      }),
      { numRuns: 60 },
    )
  })

  test('is rejected despite a valid seal if it has another format, trailing bytes or too large a timestamp', () => {
    const sealed = (write: (writer: ByteWriter) => void): string => {
      const writer = new ByteWriter()
      write(writer)
      const payload = writer.finish().toString('base64url')
      return payload + sealer.seal('b', 'k', payload)
    }
    const token = (format: number, timestamp: number, rest: number[]): string =>
      sealed((writer) => {
        writer.u8(format)
        writer.varint(timestamp)
        writer.raw(Uint8Array.from([0, 0, ...rest]))
      })
    // The format, a one-byte timestamp and two counts take four bytes; two zeros pad them to six.
    expect(openContext(token(3, 7, [0, 0]), 'b', 'k', sealer)).toEqual({ ...EMPTY_CONTEXT, timestamp: 7 })
    expect(openContext(token(5, 7, [0, 0]), 'b', 'k', sealer)).toBeNull()
    for (const rest of [[], [0], [0, 1], [1, 0], [0, 0, 0, 0, 0]])
      expect(openContext(token(3, 7, rest), 'b', 'k', sealer), String(rest)).toBeNull()
    expect(openContext(token(3, Number.MAX_SAFE_INTEGER - 2, [0]), 'b', 'k', sealer)).not.toBeNull()
    expect(openContext(token(3, Number.MAX_SAFE_INTEGER - 1, [0]), 'b', 'k', sealer)).toBeNull()
  })

  test('fits the maximum number of siblings, each with an idempotency token', () => {
    const actors = ['1', '2', '3', '4', '5'].map((digit) => digit.repeat(16))
    const tokenTombstones = Array.from({ length: 100 }, (_, i) => ({
      ...{
        id: String(i).padStart(16, '0'),
        kind: 'fenced' as const,
        replaces: i % 2 === 0,
        supersedesDuplicates: i % 3 > 0,
      },
      // Other keys of the partition used the counters in between.
      ...{ dot: { actor: actors[i % 5] as string, counter: 1 + i * 300 }, timestamp: 2 ** 52 - i },
    }))
    const context = { seen: DotSet.of(...tokenTombstones.map(({ dot }) => dot)), timestamp: 2 ** 52, tokenTombstones }
    expect(sealContext(context, 'b', 'k', sealer)).not.toBeNull()
  })

  test('is rejected if it is random text', async () => {
    await fc.assert(
      fc.property(fc.oneof(fc.string(), fc.base64String()), (noise) => {
        expect(openContext(noise, 'b', 'k', sealer)).toBeNull()
      }),
    )
    expect(openContext('A'.repeat(CONTEXT_TOKEN_MAX + 1), 'b', 'k', sealer)).toBeNull()
  })

  test('drops the oldest token tombstones that do not fit, so the key stays readable', () => {
    const tokenTombstones = Array.from({ length: 300 }, (_, i) => ({
      ...{
        id: String(i).padStart(16, '0'),
        kind: 'fenced' as const,
        replaces: false,
        supersedesDuplicates: i % 2 > 0,
      },
      ...{ dot: { actor: '1'.repeat(16), counter: 1 + 2 * i }, timestamp: 2 ** 51 + i },
    }))
    const context = { seen: DotSet.of(...tokenTombstones.map(({ dot }) => dot)), timestamp: 2 ** 52, tokenTombstones }
    const opened = openContext(sealContext(context, 'b', 'k', sealer)!, 'b', 'k', sealer)
    expect(opened?.tokenTombstones.length).toBeGreaterThan(50)
    expect(opened?.tokenTombstones).toEqual(tokenTombstones.slice(-(opened?.tokenTombstones.length ?? 0)))
    expect(opened?.seen.equals(context.seen)).toBe(true)
    expect(contextTokenLength(context)).toBeLessThanOrEqual(CONTEXT_TOKEN_MAX)
  })

  test('carries only the latest token tombstones within the idempotency window', () => {
    const now = hybridFromMs(1_700_000_000_000)
    const day = hybridFromMs(IDEMPOTENCY_WINDOW_MS)
    const tokenTombstones = Array.from({ length: 40 }, (_, i) => ({
      ...{
        id: String(i).padStart(16, '0'),
        kind: 'fenced' as const,
        replaces: false,
        supersedesDuplicates: i % 2 > 0,
      },
      ...{ dot: { actor: '1'.repeat(16), counter: 1 + i }, timestamp: now - day + i - 20 },
    }))
    expect(tombstonesToCarry(tokenTombstones, now, 40)).toEqual(tokenTombstones.slice(20))
    expect(tombstonesToCarry(tokenTombstones, now - 30, CONTEXT_TOMBSTONES_MAX)).toEqual(
      tokenTombstones.slice(-CONTEXT_TOMBSTONES_MAX),
    )
  })

  test('is not issued if the seen dots do not fit', () => {
    const seen = DotSet.empty()
    for (let i = 1; i <= 400; i++) seen.add({ actor: i.toString(16).padStart(16, '0'), counter: i })
    expect(sealContext({ ...EMPTY_CONTEXT, seen }, 'b', 'k', sealer)).toBeNull()
    expect(contextTokenLength({ ...EMPTY_CONTEXT, seen })).toBeGreaterThan(CONTEXT_TOKEN_MAX)
  })

  test('a session is the union of its contexts', async () => {
    await fc.assert(
      fc.property(anyContext, anyContext, (a, b) => {
        const both = uniteContexts(a, b)
        expect(both.seen.equals(a.seen.union(b.seen))).toBe(true)
        expect(both.timestamp).toBe(Math.max(a.timestamp, b.timestamp))
        const attempts = (tokenTombstones: CausalContext['tokenTombstones']): Set<string> =>
          new Set(tokenTombstones.map(({ id, dot }) => `${id} ${formatDot(dot)}`))
        expect(attempts(both.tokenTombstones)).toEqual(attempts([...a.tokenTombstones, ...b.tokenTombstones]))
        expect(both.tokenTombstones).toHaveLength(attempts(both.tokenTombstones).size)
        expect(openContext(sealContext(both, 'b', 'k', sealer)!, 'b', 'k', sealer)).not.toBeNull()
        expect(attempts(uniteContexts(b, a).tokenTombstones)).toEqual(attempts(both.tokenTombstones))
      }),
    )
  })
})
