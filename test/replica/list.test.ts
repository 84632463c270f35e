// A replica's listing resumes after the given position, whatever the bucket's name.

import { expect, test } from 'vitest'
import { HybridClock } from '../../src/core/causality/hybrid-clock.ts'
import { listKeys, type ListQuestion } from '../../src/replica/list.ts'
import { A, memoryPrimaries, STILL_CLOCK, version, write } from './memory-primary.ts'

for (const bucket of ['b', '\uffff\uffff\uffff']) {
  test(`every key is listed once, one at a time, in bucket ${JSON.stringify(bucket)}`, async () => {
    const [primary] = await memoryPrimaries(['x', 'y', 'z'])
    const partition = 3
    for (let i = 1; i <= 5; i++) {
      await primary!.receive({ partition, bucket, key: `k${i}` }, write(version({ actor: A, counter: i }, 'value')))
      await primary!.receive(
        { partition, bucket: 'other', key: `k${i}` },
        write(version({ actor: A, counter: 10 + i }, 'value')),
      )
    }
    const deps = {
      storage: primary!.storage,
      bootstrap: primary!.bootstrap,
      hybrid: new HybridClock(),
      clock: STILL_CLOCK,
    }
    const listed: string[] = []
    let after: ListQuestion['after'] = null
    for (let page = 0; page < 10; page++) {
      const reply = listKeys(deps, { bucket, partition, prefix: '', after, limit: 1 })
      listed.push(...reply.keys.map(({ key }) => key))
      if (!reply.more) break
      after = reply.keys.at(-1) ?? null
    }
    expect(listed.toSorted()).toEqual(['k1', 'k2', 'k3', 'k4', 'k5'])
  })
}
