// Tests of the fuzzer itself: it finds planted bugs, minimizes inputs, is deterministic, and its grammars match the
// real formats.

import { describe, expect, it, vi } from 'vitest'
import * as fc from 'fast-check'
import { type Harness, harness, assertProperty } from '../../../scripts/fuzz/harness.ts'
import { keyStateGrammar } from '../../../scripts/fuzz/harnesses/core-drafts.ts'
import { fuzz, judge, type Tally } from '../../../scripts/fuzz/engine.ts'
import { InputBuilder } from '../../../scripts/fuzz/input-builder.ts'
import { fuzzInThreads } from '../../../scripts/fuzz/worker.ts'
import { ByteReader, MalformedBytes } from '../../../src/core/bytes.ts'
import { decodeKeyState, encodeKeyState } from '../../../src/core/causality/key-state.ts'
import { invariant } from '../../../src/errors.ts'
import { FrameReader, writeLength } from '../../../src/dynamo/link/framing.ts'
import { LENGTH_BYTES, PART } from '../../../src/support/protocol/messages.ts'

const list = fc.array(fc.nat(300), { maxLength: 26, size: 'max' }).map((numbers) => (builder: InputBuilder) => {
  builder.varint(numbers.length)
  for (const number of numbers) builder.varint(number)
})

/** A harness around the given decoder for a list of numbers, which may have a planted bug. */
function mistaken(read: (reader: ByteReader) => number[], encode?: (numbers: number[]) => Buffer): Harness {
  return harness<number[]>({
    name: 'list',
    weight: 1,
    grammar: list,
    samples: () => [],
    isDeclared: (error) => error instanceof MalformedBytes,
    read: (bytes) => read(new ByteReader(bytes)),
    kindOf: (numbers) => String(numbers.length),
    ...(encode && { check: (numbers, bytes) => assertProperty(encode(numbers).equals(bytes), 'two encodings') }),
  })
}

const OPTIONS = { seed: 7, executions: 1000, seconds: Infinity, cpuMsMax: Infinity, corpus: [] }

function run(only: Harness, cpuMsMax = Infinity): Promise<Tally> {
  return fuzz({ ...OPTIONS, harnesses: [only], cpuMsMax })
}

/** Replaces the thread's CPU clock with one that only the test advances. */
function fakeCpu(): { microseconds: number } {
  const cpu = { microseconds: 0 }
  vi.spyOn(process, 'threadCpuUsage').mockImplementation((since) => ({
    user: cpu.microseconds - (since?.user ?? 0),
    system: 0,
  }))
  return cpu
}

const countAt = (name: string, kinds: Tally['kinds']): number =>
  [...kinds].reduce((sum, [kind, times]) => sum + (kind.startsWith(`${name} | `) ? times : 0), 0)

const numbersOf = (reader: ByteReader, count: number): number[] => Array.from({ length: count }, () => reader.varint())

function right(reader: ByteReader): number[] {
  const numbers = numbersOf(reader, reader.count(1))
  reader.end()
  return numbers
}

function encoded(numbers: number[]): Buffer {
  return InputBuilder.render((builder) => {
    builder.varint(numbers.length)
    for (const number of numbers) builder.varint(number)
  }, []).bytes
}

describe('fuzzing a decoder', () => {
  it('reports nothing if the decoder is correct', async () => {
    expect((await run(mistaken(right, encoded))).failures).toEqual([])
  })

  it('finds a broken invariant that the decoder turns into a declared error', async () => {
    const hiding = mistaken((reader) => {
      try {
        const numbers = right(reader)
        invariant(numbers.length < 5, 'planted')
        return numbers
      } catch {
        throw new MalformedBytes('not a list')
      }
    })
    expect(JSON.stringify((await run(hiding)).failures)).toContain('invariant broken')
  })

  it('finds a missing bounds check and minimizes the input', async () => {
    const { failures } = await run(
      mistaken((reader) => {
        const numbers = right(reader)
        if (numbers.length > 5) return [(numbers[numbers.length] as unknown as { at: number }).at]
        return numbers
      }),
    )
    expect(failures).toMatchObject([{ signature: expect.stringMatching(/^list TypeError/) as string }])
    expect(failures[0]?.bytes.length).toBeLessThan(40)
  })

  it('finds an allocation that is sized by an unchecked count', async () => {
    const { failures } = await run(
      mistaken((reader) => {
        const count = Math.min(reader.varint(), 2 ** 24)
        const space = Buffer.allocUnsafeSlow(count)
        if (count > reader.remaining) throw new MalformedBytes(`too many for ${space.length}`)
        return numbersOf(reader, count)
      }),
    )
    expect(failures.map(({ signature }) => signature)).toEqual(['list memory'])
    expect(failures[0]?.bytes.length).toBeLessThan(9)
  })

  it('finds a value with two accepted encodings', async () => {
    const { failures } = await run(
      mistaken((reader) => numbersOf(reader, reader.count(1)), encoded), // trailing bytes are not rejected
    )
    expect(failures).toMatchObject([{ signature: 'list property: two encodings' }])
    expect(failures[0]?.bytes.length).toBeLessThan(40)
  })

  it('finds exponential running time', async () => {
    const cpu = fakeCpu()
    const { failures } = await run(
      mistaken((reader) => {
        const numbers = right(reader)
        cpu.microseconds += 2 ** Math.min(numbers.length, 24)
        return numbers
      }),
      50,
    )
    expect(failures.map(({ signature }) => signature)).toEqual(['list slow'])
  })
})

it('the same seed gives the same outcomes, and another seed gives different ones', async () => {
  const kinds = async (seed: number): Promise<string> => {
    return JSON.stringify([...(await fuzz({ ...OPTIONS, harnesses: [mistaken(right)], seed })).kinds])
  }
  expect(await kinds(1)).toBe(await kinds(1))
  expect(await kinds(1)).not.toBe(await kinds(2))
})

it('the first harness gets its share of executions regardless of weights', async () => {
  const harnesses = ['list', 'other', 'third'].map((name) => ({
    ...mistaken(right),
    name,
    weight: name === 'list' ? 1 : 9,
  }))
  const { kinds } = await fuzz({ ...OPTIONS, harnesses, executions: 6000 })
  expect(countAt('list', kinds)).toBeGreaterThanOrEqual(4000)
  expect(countAt('other', kinds)).toBeGreaterThan(0)
})

it('without malformations, the key state grammar matches the production encoder', async () => {
  let same = 0
  for (const draft of await fc.sample(keyStateGrammar, { numRuns: 300, seed: 1 })) {
    const { bytes } = InputBuilder.render(draft, [])
    try {
      if (encodeKeyState(decodeKeyState(bytes)).equals(bytes)) same++
    } catch (error) {
      // The grammar also generates unknown content types and counters that overflow.
      expect(error).toBeInstanceOf(MalformedBytes)
    }
  }
  expect(same).toBeGreaterThan(100)
})

it('worker threads add up their executions', async () => {
  const tally = await fuzzInThreads({ ...OPTIONS, target: 'contexts', executions: 1000 }, 2)
  expect(tally.executions).toBeGreaterThanOrEqual(1500)
  expect(countAt('payload', tally.kinds)).toBeGreaterThanOrEqual(1000)
  expect(tally.failures).toEqual([])
})

it('a frame reader uses memory for the bytes received, not for the announced length', async () => {
  const promise = Buffer.alloc(2 * LENGTH_BYTES + 1)
  writeLength(promise, writeLength(promise, 0, PART + LENGTH_BYTES + 1), 24 << 20)
  const readers = Array.from({ length: 40 }, () => new FrameReader())
  const before = process.memoryUsage().rss
  for (const reader of readers) {
    reader.push(promise)
    expect(reader.advance()).toBe(false)
  }
  // The announced lengths add up to 960 MiB.
  expect(process.memoryUsage().rss - before).toBeLessThan(60 << 20)
  for (const claim of [1 << 30, PART - 1, 0])
    expect(() => {
      const reader = new FrameReader()
      const length = Buffer.alloc(LENGTH_BYTES)
      writeLength(length, 0, claim)
      reader.push(length)
      reader.advance()
    }).toThrow('is not allowed')
})

it('an execution that is slow only once is not a failure', async () => {
  const cpu = fakeCpu()
  let times = 0
  const slowOnce = mistaken((reader) => {
    if (times++ === 0) cpu.microseconds += 120_000
    return right(reader)
  })
  const { failure, ms } = await judge(slowOnce, Buffer.of(0), 50)
  expect([failure, times > 1, ms < 50]).toEqual([null, true, true])
})
