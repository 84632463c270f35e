// An acceptor's votes while its table of promises is folded into the floor, and while its storage cannot write.

import { expect, test, vi } from 'vitest'
import { Acceptor } from '../../../src/extensions/atomic/acceptor.ts'
import { Ballots } from '../../../src/extensions/atomic/ballots.ts'
import { Promises } from '../../../src/extensions/atomic/model/promises.ts'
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

test('an acceptor whose storage cannot write answers reads, but gives no promise and no vote', async () => {
  const primary = (await memoryPrimaries(['x', 'y', 'z']))[0]!
  const service = { admitAtomic: () => null, isTooLate: () => false }
  const acceptor = new Acceptor({ ...primary, ballots: new Ballots(primary.storage), service: service as never })
  const { ring, membersDigest } = primary.clusterView
  const address = {
    bucket: 'b',
    key: 'k',
    partition: ring.partitionIdOf('b', 'k', 3),
    membersDigest,
    settingsVersion: 1,
  }
  const prepare = { type: 'prepare', ...address, purpose: 'sweep', ballot: 10, known: 0 } as const
  const tombstone = { ballot: 10, after: null, addsData: false, register: null, actor: A, counter: 1 }
  // After this promise, the stored ceiling covers the next one, which thus needs no write.
  expect(await acceptor.prepare(prepare, 1000)).toMatchObject({ isGranted: true })
  vi.spyOn(primary.storage, 'writeObstacle', 'get').mockReturnValue({ cause: 'the directory is gone', remedy: null })

  const refused = { type: 'refused', reason: 'not-serving' }
  expect(await acceptor.prepare({ ...prepare, ballot: 11 }, 1000)).toEqual(refused)
  expect(await acceptor.accept({ type: 'accept', ...address, ...tombstone }, 1000)).toEqual(refused)
  expect(await acceptor.prepare({ ...prepare, purpose: 'read', ballot: 0 }, 1000)).toMatchObject({ type: 'prepare' })
})
