// An acceptor's votes while its table of promises is folded into the floor.

import { expect, test } from 'vitest'
import { Acceptor } from '../../../src/extensions/atomic/acceptor.ts'
import { Ballots } from '../../../src/extensions/atomic/ballots.ts'
import { Promises } from '../../../src/core/atomic/promises.ts'
import { A, memoryPrimaries } from './memory-primary.ts'

test('a vote for a tombstone is granted although its own promise raises the floor above its ballot', async () => {
  const primary = (await memoryPrimaries(['x', 'y', 'z']))[0]!
  // With one key in a generation, each promise folds the one before it into the floor.
  const ballots = Object.assign(new Ballots(primary.storage), { promises: new Promises(0, 1) })
  const service = { admitAtomic: () => null, isTooLate: () => false }
  const acceptor = new Acceptor({ ...primary, ballots, service: service as never })
  const { ring, membersDigest } = primary.clusterView
  const address = {
    bucket: 'b',
    key: 'k',
    partition: ring.partitionIdOf('b', 'k', 3),
    membersDigest,
    settingsVersion: 1,
  }
  const tombstone = { ballot: 10, after: null, addsData: false, register: null, actor: A, counter: 1 }
  ballots.promises.promise('another key', 20)

  expect(await acceptor.accept({ type: 'accept', ...address, ...tombstone }, 1000)).toMatchObject({ isGranted: true })
  expect(ballots.promises.of('any key')).toBe(20)
})
