// If several processes regenerate one session, exactly one succeeds, even with concurrent saves or lost answers.

import { expect, onTestFinished, test, vi } from 'vitest'
import { SessionBucket } from '../../../src/clients/adapters/session-bucket.ts'
import { EMPTY_RECORD, generationOf, revise } from '../../../src/clients/adapters/session-record.ts'
import { QuorateStore } from '../../../src/clients/adapters/session.ts'
import { type Bucket, type Client, UnavailableError } from '../../../src/clients/client/index.ts'
import { serve } from '../client/served-node.ts'

const LOGGED_IN = revise(EMPTY_RECORD, { cookie: {}, user: 'ann' }, 1)
const LOGGED_OUT = { cookie: {}, __fastifySessionMetadata: { generation: 'out' } }
const ROTATED = { cookie: {}, __fastifySessionMetadata: { generation: 'rotated' }, user: 'ann' }
const LOST_ANSWER = new UnavailableError('unavailable', 'the answer was lost', { outcome: 'unknown' })

/** Two processes that share the session `s`. All stores of one process wait for each other, so these are their buckets. */
async function twoProcesses(): Promise<{ db: Client; one: SessionBucket; other: SessionBucket }> {
  const served = await serve()
  const open = (): SessionBucket => new SessionBucket({ client: served.client() }, 3_600_000)
  const [one, other] = [open(), open()]
  await one.save('s', LOGGED_IN, null)
  return { db: served.admin, one, other }
}

/** Runs `around` in place of each of the next `count` conditional writes, other than those that it makes itself. */
function interceptConditions(
  db: Client,
  count: number,
  around: (send: () => Promise<unknown>) => Promise<unknown>,
): void {
  const prototype = Object.getPrototypeOf(db.bucket('sessions')) as Bucket<unknown>
  const set = Reflect.get(prototype, 'set')
  let isInside = false
  const spy = vi.spyOn(prototype, 'set').mockImplementation(function (this: Bucket<unknown>, ...args) {
    const send = (): ReturnType<typeof set> => set.apply(this, args)
    if (args[2]?.ifMatch === undefined || isInside || count-- <= 0) return send()
    isInside = true
    return around(send).finally(() => (isInside = false)) as ReturnType<typeof set>
  })
  onTestFinished(() => spy.mockRestore())
}

async function addField(sessions: SessionBucket, name: string): Promise<void> {
  const { record, context } = await sessions.load('s')
  expect.assert(record !== null)
  await sessions.save('s', revise(record, { ...record.session, [name]: 1 }, Date.now()), context)
}

async function sessionIn(sessions: SessionBucket, id = 's'): Promise<unknown> {
  return (await sessions.load(id)).record?.session
}

test('exactly one of two concurrent regenerations succeeds, and its session remains', async () => {
  const { one, other } = await twoProcesses()
  for (let round = 0; round < 20; round++) {
    const id = `s${round}`
    await one.save(id, LOGGED_IN, null)
    const results = await Promise.all([one.regenerate(id, id, LOGGED_OUT), other.regenerate(id, id, ROTATED)])
    const winners = results.filter((result) => result !== null).map(({ record }) => record.session)
    expect(winners).toEqual([await sessionIn(other, id)])
  }
})

test.for(['regenerate', 'destroy'])('a regeneration fails if a %s gets between its read and its write', async (end) => {
  const { db, one, other } = await twoProcesses()
  interceptConditions(db, 1, async (send) => {
    await (end === 'destroy' ? other.destroy('s') : other.regenerate('s', 's', LOGGED_OUT))
    return send()
  })
  expect(await one.regenerate('s', 's', ROTATED)).toBeNull()
  expect(await sessionIn(one)).toEqual(end === 'destroy' ? undefined : LOGGED_OUT)
})

test('a logout succeeds although 30 saves get between its reads and its writes', async () => {
  const { db, one, other } = await twoProcesses()
  let saves = 0
  interceptConditions(db, 30, (send) => addField(other, `field${saves++}`).then(send))
  expect(await one.regenerate('s', 's', LOGGED_OUT)).not.toBeNull()
  expect([saves, await sessionIn(other)]).toEqual([30, LOGGED_OUT])
})

test('a logout succeeds while its own process saves without a pause, and only its write has a condition', async () => {
  const { db, one } = await twoProcesses()
  let conditions = 0
  interceptConditions(db, Infinity, (send) => (conditions++, send()))
  const keepSaving = async (): Promise<void> => {
    let generation: unknown = 's'
    while (generation === 's') {
      const { stored } = await one.save('s', revise(LOGGED_IN, { ...LOGGED_IN.session, at: Date.now() }, 2), null)
      generation = generationOf('s', stored?.session ?? {})
    }
  }
  await Promise.all([keepSaving(), keepSaving(), one.regenerate('s', 's', LOGGED_OUT)])
  expect(await sessionIn(one)).toEqual(LOGGED_OUT)
  expect(conditions).toBeOneOf([1, 2])
})

test.for([true, false])(
  'a logout succeeds after a lost answer, when it is %s that it was applied',
  async (isApplied) => {
    const { db, one, other } = await twoProcesses()
    interceptConditions(db, 1, async (send) => {
      if (isApplied) await send()
      throw LOST_ANSWER
    })
    expect(await one.regenerate('s', 's', LOGGED_OUT)).not.toBeNull()
    expect(await sessionIn(other)).toEqual(LOGGED_OUT)
  },
)

test('a regeneration does not take its own failed write for a success when another has passed', async () => {
  const { db, one, other } = await twoProcesses()
  interceptConditions(db, 1, async () => {
    await other.regenerate('s', 's', LOGGED_OUT)
    await db.bucket('sessions').set('s', revise(LOGGED_IN, ROTATED, Date.now() + 1000), { context: null })
    throw LOST_ANSWER
  })
  expect(await one.regenerate('s', 's', ROTATED)).toBeNull()
})

test('the store reports an unknown outcome if every answer is lost', async () => {
  const { db } = await twoProcesses()
  interceptConditions(db, Infinity, () => Promise.reject(LOST_ANSWER))
  const store = new QuorateStore({ client: db })
  await expect(store.compareAndSet('s', 's', LOGGED_OUT)).rejects.toMatchObject({ outcome: 'unknown' })
})
