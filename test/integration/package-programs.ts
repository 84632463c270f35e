// Programs that a user of the installed package might write. They are text, because only a project that has installed
// the package can compile them.

/** Uses every entry point and none of the frameworks. It compiles as an ES module and as CommonJS. */
export const EVERY_ENTRY_POINT = `
import { connect, QuorateError, type Entry } from 'quorate/client'
import { KeyvQuorate } from 'quorate/keyv'
import { QuorateStore } from 'quorate/session'
import { startCluster } from 'quorate/testing'
import quorateDriver from 'quorate/unstorage'

async function main(): Promise<void> {
  await using cluster = await startCluster({ nodes: 1, execPath: process.argv[2] })
  await using db = await connect(cluster.urls)
  const carts = db.bucket<string[]>('carts')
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
import Keyv5, { type KeyvStoreAdapter } from 'keyv'
import Keyv6 from 'keyv6'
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
