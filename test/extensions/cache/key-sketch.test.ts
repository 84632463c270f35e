import { expect, test } from 'vitest'
import { KeySketch, NAMES_MAX } from '../../../src/extensions/cache/key-sketch.ts'
import { SeededRandom } from '../../../src/simulator/machines/seeded-random.ts'

function sketchAt(startMs: number): { sketch: KeySketch; time: { now: number } } {
  const time = { now: startMs }
  return { sketch: new KeySketch({ monotonic: () => time.now }), time }
}

test('reads and writes are counted apart, per bucket, as rates per second', () => {
  const { sketch, time } = sketchAt(0)
  for (; time.now < 10_500; time.now += 10) {
    sketch.count('a', 'k', 'read')
    if (time.now % 100 === 0) sketch.count('a', 'k', 'write')
    if (time.now % 20 === 0) sketch.count('b', 'k', 'write')
  }
  expect(sketch.hottest(5)).toMatchObject([
    { bucket: 'a', key: 'k', readsPerSecond: 100, writesPerSecond: 10 },
    { bucket: 'b', key: 'k', readsPerSecond: 0, writesPerSecond: 50 },
  ])
})

test.each([1000, 20_000, 50_000])('a key with ten times the rate of each of %i others is first', (others) => {
  const { sketch, time } = sketchAt(123)
  const random = new SeededRandom(`sketch ${others}`)
  // Each other key is requested once a second on average. The hot key appears once the table is full.
  const run = (seconds: number, hot: number): void => {
    for (let i = 0; i < seconds * others; i++) {
      time.now += 1000 / others
      const drawn = random.integer(0, others + hot)
      sketch.count('b', drawn < others ? `key-${drawn}` : 'hot', 'read')
    }
  }
  run(4, 0)
  run(5, 10)
  const hottest = sketch.hottest(Infinity)
  expect(hottest[0]?.key).toBe('hot')
  expect(hottest.length).toBeLessThanOrEqual(NAMES_MAX)
})

test('a key that is no longer requested is gone after four seconds, however hot it was', () => {
  const { sketch, time } = sketchAt(0)
  for (let i = 0; i < 100_000; i++) sketch.count('b', 'before', 'read')
  for (; time.now < 4000; time.now += 500) sketch.count('b', 'now', 'read')
  expect(sketch.hottest(5).map(({ key }) => key)).toEqual(['now'])
  time.now += 1e9
  expect(sketch.hottest(5)).toEqual([])
  expect(sketch.count('b', 'before', 'read')).toBe(1)
})
