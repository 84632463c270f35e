// A session can end in a bucket that has reached its quota, in each of the ways in which applications log out.

import { expect, test } from 'vitest'
import { SessionBucket } from '../../../src/clients/adapters/session-bucket.ts'
import { EMPTY_RECORD, revise } from '../../../src/clients/adapters/session-record.ts'
import { serve } from '../client/served-node.ts'

const FULL = { code: 'bucket-full' }
const LOGGED_IN = revise(EMPTY_RECORD, { cookie: {}, user: 7, isLoggedIn: true, cart: 'x'.repeat(500) }, 1)

/** Two processes of an application without the scope `admin`, which share the session `s`. */
async function fullBucket(otherBytes = 2000) {
  const served = await serve()
  await served.admin.createBucket('sessions', { preset: 'sessions' })
  const open = () => new SessionBucket({ client: served.client({ token: 'write:*' }) }, 3_600_000)
  const [one, other] = [open(), open()]
  await one.save('s', LOGGED_IN, null)
  for (const key of 'ab') await served.admin.bucket('sessions').set(key, 'x'.repeat(otherBytes))
  await served.admin.createBucket('sessions', { quotaBytes: 1024 })
  await expect(one.save('new', LOGGED_IN, null)).rejects.toMatchObject(FULL)
  return { one, other }
}

/** Loads the session, and returns the function that saves it with these fields. */
async function loaded(sessions: SessionBucket) {
  const { record, context } = await sessions.load('s')
  expect.assert(record !== null)
  return (fields: object) => sessions.save('s', revise(record, { ...record.session, ...fields }, Date.now()), context)
}

const sessionIn = async (sessions: SessionBucket) => (await sessions.load('s')).record?.session

test('destroy ends a session, also one whose first save is still to come', async () => {
  const { one, other } = await fullBucket()
  for (const id of ['s', 'unsaved']) {
    await one.destroy(id)
    expect(await other.load(id)).toMatchObject({ record: null, markerTtlMs: expect.any(Number) as number })
  }
})

test('a regeneration ends a session', async () => {
  const { one, other } = await fullBucket()
  const next = { ...LOGGED_IN.session, user: null, __fastifySessionMetadata: { generation: 'g'.repeat(32) } }
  expect(await one.regenerate('s', 's', next)).not.toBeNull()
  expect(await sessionIn(other)).toEqual(next)
})

test('a changed field ends a session, also after a parallel request has saved it', async () => {
  const { one, other } = await fullBucket()
  const [logOut, browse] = [await loaded(one), await loaded(other)]
  await browse({ page: 2 })
  await logOut({ user: null, isLoggedIn: false })
  expect(await sessionIn(other)).toMatchObject({ user: null, isLoggedIn: false, page: 2 })
})

test('a save that adds much to a session is refused', async () => {
  const { one } = await fullBucket()
  await expect((await loaded(one))({ note: 'x'.repeat(1000) })).rejects.toMatchObject(FULL)
  expect(await sessionIn(one)).toEqual(LOGGED_IN.session)
})

test('at the ceiling, destroy ends a stored session, and reports a marker that it could not write', async () => {
  const { one, other } = await fullBucket(600_000)
  await one.destroy('s')
  expect(await sessionIn(other)).toBeUndefined()
  await expect(one.destroy('unsaved')).rejects.toMatchObject(FULL)
})
