// Programs that a user of the installed package might write. They are text, because only a project that has installed
// the package can compile them.

/** Uses every entry point and none of the frameworks. It compiles as an ES module and as CommonJS. */
export const EVERY_ENTRY_POINT = `
import { connect, QuorateError, type Entry, type SiblingsBucket } from 'quorate/client'
import { KeyvQuorate } from 'quorate/keyv'
import { QuorateStore } from 'quorate/session'
import { startCluster } from 'quorate/testing'
import quorateDriver from 'quorate/unstorage'

async function main(): Promise<void> {
  await using cluster = await startCluster({ nodes: 1 })
  await using db = await connect(cluster.urls)
  const carts: SiblingsBucket<string[]> = await db.siblings('carts')
  await carts.set('alice', ['client'])
  const entry: Entry<string[]> = await carts.getEntry('alice')
  const isOwnError = await carts.get('').catch((error: unknown) => error instanceof QuorateError)

  const store = new QuorateStore({ client: db })
  await new Promise((done) => store.set('id', { cookie: {}, name: 'session' }, done))
  const session = await new Promise((done) => store.get('id', (error, loaded) => done(error ?? loaded.name)))

  const keyv = new KeyvQuorate(cluster.urls[0])
  await keyv.set('key', 'keyv')
  const driver = quorateDriver({ client: db })
  await driver.setItem('key', 'unstorage')
  console.log(entry.value?.[0], isOwnError, session, await keyv.get<string>('key'), await driver.getItem('key'))
  await keyv.disconnect()
}
void main()
`

/** Only has to compile: each adapter is assignable to what its framework expects. */
export const WITH_FRAMEWORKS = `
import type { SessionStore } from '@fastify/session'
import session from 'express-session'
import Keyv6 from 'keyv'
import Keyv5, { type KeyvStoreAdapter } from 'keyv5'
import { KeyvQuorate } from 'quorate/keyv'
import { QuorateStore } from 'quorate/session'
import quorateDriver from 'quorate/unstorage'
import { createStorage } from 'unstorage'

const url = 'http://127.0.0.1:7480'
session({ secret: 's', store: new QuorateStore({ url }) })
new QuorateStore({ url }) satisfies SessionStore
new Keyv5(new KeyvQuorate(url) satisfies KeyvStoreAdapter)
new Keyv6(new KeyvQuorate(url))
createStorage({ driver: quorateDriver({ url }) })
`

/** Prints the files that the entry points in its arguments load. */
export const LOADED_FILES = `
import { registerHooks } from 'node:module'
registerHooks({ load: (url, context, next) => (url.startsWith('file:') && console.log(url), next(url, context)) })
for (const name of process.argv.slice(2)) await import(name)
`

/** Loads an adapter and a client with `require`, and a client with `import`, so that a bundle holds two clients. */
export const MIXED_FORMATS = {
  'required.cjs': `module.exports = { ...require('quorate/client'), ...require('quorate/keyv') }`,
  'mixed.mjs': `
import { ConflictError, InvalidRequestError, QuorateError } from 'quorate/client'
import required from './required.cjs'
class Own extends QuorateError {}
try {
  new required.KeyvQuorate({})
} catch (error) {
  const isRequired = new InvalidRequestError('', '') instanceof required.QuorateError
  console.log(error instanceof QuorateError, error instanceof InvalidRequestError, error instanceof ConflictError, isRequired, error instanceof Own)
}
`,
}

/** Logs in and out against the node in its argument, and prints each response. */
export const EXPRESS_APP = `
import express from 'express'
import session from 'express-session'
import { QuorateStore } from 'quorate/session'

const store = new QuorateStore({ url: process.argv[2] })
const app = express()
app.use(session({ store, secret: 's', resave: false, saveUninitialized: false, cookie: { maxAge: 60_000 } }))
app.get('/in', (req, res) => req.session.regenerate(() => ((req.session.user = 'alice'), res.send('in'))))
app.get('/me', ({ session }, res) => res.send(session.user ? session.user + ' ' + Math.round(session.cookie.originalMaxAge / 1e4) * 1e4 : 'nobody'))
app.get('/load', (req, res) => store.load(req.sessionID, (error, loaded) => res.send(String(error ?? loaded.user))))
app.get('/out', (req, res) => req.session.destroy(() => res.send('out')))
const server = app.listen(0, '127.0.0.1', async () => {
  const texts = []
  let cookie = ''
  for (const path of ['/in', '/me', '/load', '/out', '/me']) {
    const response = await fetch('http://127.0.0.1:' + server.address().port + path, { headers: { cookie } })
    cookie = response.headers.get('set-cookie')?.split(';')[0] ?? cookie
    texts.push(await response.text())
  }
  console.log(texts.join(', '))
  server.close()
})
`

const WITH_FAKE_TIMERS = `
test('every entry point works while the timers stand still in another year', async () => {
  runner.useFakeTimers({ now: new Date('2020-01-01') })
  const cluster = await startCluster({ nodes: 1 })
  try {
    const db = await connect(cluster.urls, { timeout: '60s' })
    const bucket = db.bucket('b')
    await bucket.set('a', 1, { expiresAt: Date.now() + 3_600_000 })
    await bucket.setMany({ b: 2, c: 3 })
    expect(await bucket.getMany(['a', 'b', 'c'])).toEqual([1, 2, 3])

    await db.createBucket('locks', { preset: 'locks' })
    const lock = await db.bucket('locks').lock('k', { ttl: '1m' })
    runner.advanceTimersByTime(3_600_000)
    await expect(db.bucket('locks').lock('k', { timeout: '300ms' })).rejects.toBeInstanceOf(TimeoutError)
    expect(await lock.release()).toBe(true)
    await db.createBucket('cache', { preset: 'cache' })
    expect(await db.bucket('cache').getOrCompute('k', () => 4)).toBe(4)

    const store = new QuorateStore({ client: db })
    await new Promise((done) => store.set('id', { cookie: {}, name: 'session' }, done))
    expect(await new Promise((done) => store.get('id', (error, loaded) => done(error ?? loaded.name)))).toBe('session')
    const keyv = new KeyvQuorate(db)
    await keyv.set('bytes', Buffer.from('keyv'))
    expect(String(await keyv.get('bytes'))).toBe('keyv')
    const driver = quorateDriver({ client: db })
    await driver.setItem('key', 'unstorage')

    const [, found] = await Promise.all([cluster.kill(0).then(() => cluster.restart(0)), driver.getItem('key')])
    expect([found, await driver.getItem('key')]).toEqual(['unstorage', 'unstorage'])
    await db.close()
  } finally {
    await cluster.stop()
  }
}, 180_000)
`

export const TEST_FILE = {
  jest: `
const { connect, TimeoutError } = require('quorate/client')
const { KeyvQuorate } = require('quorate/keyv')
const { QuorateStore } = require('quorate/session')
const { startCluster } = require('quorate/testing')
const { default: quorateDriver } = require('quorate/unstorage')
const runner = jest
${WITH_FAKE_TIMERS}`,
  vitest: `
import { connect, TimeoutError } from 'quorate/client'
import { KeyvQuorate } from 'quorate/keyv'
import { QuorateStore } from 'quorate/session'
import { startCluster } from 'quorate/testing'
import quorateDriver from 'quorate/unstorage'
const runner = vi
${WITH_FAKE_TIMERS}`,
}
