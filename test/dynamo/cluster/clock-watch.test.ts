// One wrong clock must not be blamed on the other nodes, either by readiness or by the metric that alerts use.

import { describe, expect, it } from 'vitest'
import { ClockWatch } from '../../../src/dynamo/cluster/clocks/clock-watch.ts'

const BOUND_MS = 500
const MEMBERS = ['self', 'self.p2', 'node-0', 'node-0.p2', 'node-1']

function watchWith(...offsets: readonly number[]): ClockWatch {
  const watch = new ClockWatch('self', BOUND_MS, { now: () => 0, monotonic: () => 0 }, () => MEMBERS)
  for (const [i, offsetMs] of offsets.entries()) watch.sample(`node-${i}`, offsetMs, 1)
  return watch
}

const metrics = ({ offsetMs, isOff }: ClockWatch) => ({ offsetMs, isOff })

describe('the clock watch', () => {
  it('blames one wrong clock on its own node alone', () => {
    expect(metrics(watchWith(600, 2))).toEqual({ offsetMs: 2, isOff: false })
    expect(metrics(watchWith(-600, -602))).toEqual({ offsetMs: 600, isOff: true })
    expect(metrics(watchWith())).toEqual({ offsetMs: 0, isOff: false })
  })

  it('reports an offset beyond the bound exactly when the node does not serve', () => {
    for (let peers = 1; peers <= 6; peers++)
      for (let away = 0; away <= peers; away++) {
        const watch = watchWith(...Array.from({ length: peers }, (_, i) => (i < away ? -700 - i : i)))
        expect([peers, away, watch.offsetMs > BOUND_MS]).toEqual([peers, away, watch.isOff])
      }
  })

  it.for([
    ['towards the peer counts at once', 2000, 1990, { offsetMs: 10, isOff: false }],
    ['that is too small leaves the clock off', 2000, 1000, { offsetMs: 1000, isOff: true }],
    ['that is too large leaves the clock off', -2000, -3000, { offsetMs: 1000, isOff: true }],
    ['away from the peer counts at once', 5, 60_000, { offsetMs: 59_995, isOff: true }],
  ] as const)('a step of the local clock %s', ([, offsetMs, stepMs, expected]) => {
    let [now, wall] = [0, 1_000_000]
    const watch = new ClockWatch('self', BOUND_MS, { now: () => wall, monotonic: () => now }, () => MEMBERS)
    watch.sample('peer', offsetMs, 1)
    now += 7000
    wall += 7000 + stepMs
    expect(metrics(watch)).toEqual(expected)
  })

  it('ignores peers without a recent sample', () => {
    let now = 0
    const watch = new ClockWatch('self', BOUND_MS, { now: () => now, monotonic: () => now }, () => MEMBERS)
    watch.sample('gone', 900, 1)
    now = 31_000
    watch.sample('here', 3, 1)
    expect(metrics(watch)).toEqual({ offsetMs: 3, isOff: false })
  })

  it('believes a slow sample as far as its round trip allows', () => {
    const watch = watchWith()
    watch.sample('node-0', 900, 2000)
    expect(watch.isOff).toBe(false)
    watch.sample('node-0', 60_000, 2000)
    expect(watch.isOff).toBe(true)
  })

  it('keeps a precise sample until a slow one refutes it', () => {
    const watch = watchWith(700)
    watch.sample('node-0', 0, 2000)
    expect(watch.isOff).toBe(true)
    watch.sample('node-0', 0, 400)
    expect(watch.isOff).toBe(false)
  })

  it('gives the processes of a node one vote, and none on their own clock', () => {
    const watch = watchWith()
    watch.sample('self.p2', 0, 1)
    expect([watch.isConfirmed, watch.hasMajority]).toEqual([false, false])
    for (const member of ['node-0', 'node-0.p2']) watch.sample(member, 60_000, 1)
    watch.sample('node-1', 0, 1)
    expect([watch.isOff, watch.isConfirmed, watch.hasMajority]).toEqual([false, true, true])
  })

  it('confirms the clock of a node that is cut off until that clock steps', () => {
    let [now, stepMs] = [0, 0]
    const watch = new ClockWatch('self', BOUND_MS, { now: () => now + stepMs, monotonic: () => now }, () => MEMBERS)
    watch.sample('node-0', 0, 1)
    now = 60_000
    expect(watch.isConfirmed).toBe(true)
    stepMs = 5000
    expect([watch.isOff, watch.isConfirmed]).toEqual([false, false])
  })
})
