// How the upgrade's application uses each bucket mode. A key has one writer, which makes numbered steps, so the right
// value after each step is known.

import type { Bucket, BucketChanges } from '../../../src/clients/client/index.ts'

export interface Mode {
  readonly name: string
  readonly settings: BucketChanges
  readonly write: (bucket: Bucket<unknown>, key: string, step: number) => Promise<unknown>
  readonly valueAfter: (step: number) => unknown
}

const upTo = (step: number): number[] => Array.from({ length: step + 1 }, (_, index) => index)

const setOrAppend: Mode['write'] = (bucket, key, step) =>
  step % 2 === 0 ? bucket.set(key, upTo(step)) : bucket.update(key, (stored) => [stored, step].flat())

export const MODES: readonly Mode[] = [
  { name: 'siblings', settings: { conflict: 'siblings' }, write: setOrAppend, valueAfter: upTo },
  { name: 'lww', settings: { conflict: 'lww' }, write: setOrAppend, valueAfter: upTo },
  {
    name: 'touched',
    settings: { conflict: 'lww' },
    write: (bucket, key, step) => (step % 2 === 0 ? bucket.set(key, step, { ttl: '1h' }) : bucket.touch(key, '2h')),
    valueAfter: (step) => step - (step % 2),
  },
  {
    name: 'cache',
    settings: { preset: 'cache', r: 'quorum' },
    write: (bucket, key, step) => (step === 0 ? bucket.getOrCompute(key, () => step) : bucket.set(key, step)),
    valueAfter: (step) => step,
  },
  { name: 'atomic', settings: { conflict: 'atomic' }, write: setOrAppend, valueAfter: upTo },
  ...(['atomic', 'counter'] as const).map((conflict): Mode => ({
    name: `${conflict} increments`,
    settings: { conflict },
    write: (bucket, key) => bucket.increment(key),
    valueAfter: (step) => step + 1,
  })),
  {
    name: 'set',
    settings: { conflict: 'set' },
    write: (bucket, key, step) =>
      step % 2 === 0 ? bucket.add(key, ['kept', `step ${step}`]) : bucket.remove(key, [`step ${step - 1}`]),
    valueAfter: (step) => (step % 2 === 0 ? ['kept', `step ${step}`] : ['kept']),
  },
  {
    name: 'map',
    settings: { conflict: 'map' },
    write: (bucket, key, step) =>
      step % 2 === 0 ? bucket.setFields(key, { kept: step, removed: step }) : bucket.removeFields(key, ['removed']),
    valueAfter: (step) => (step % 2 === 0 ? { kept: step, removed: step } : { kept: step - 1 }),
  },
  {
    name: 'transactions',
    settings: { conflict: 'atomic' },
    // The key's value comes from a second key, so it is right only if every transaction has written both.
    write: (bucket, key) =>
      bucket.transaction(async (tx) => {
        const steps = Number((await tx.get(`${key}/steps`)) ?? 0) + 1
        tx.set(`${key}/steps`, steps)
        tx.set(key, steps)
      }),
    valueAfter: (step) => step + 1,
  },
]
