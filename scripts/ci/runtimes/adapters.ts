// A program that uses each installed adapter through its framework.

import assert from 'node:assert/strict'
import { once } from 'node:events'
import type { AddressInfo } from 'node:net'
import process from 'node:process'
import express from 'express'
import session from 'express-session'
import { Keyv } from 'keyv'
import { connect } from 'quorate/client'
import { KeyvQuorate } from 'quorate/keyv'
import { QuorateStore } from 'quorate/session'
import quorateDriver from 'quorate/unstorage'
import { createStorage } from 'unstorage'
import type { Servers } from './servers.ts'

const servers = JSON.parse(process.argv[2] ?? '') as Servers
const prefix = process.argv[3] ?? ''
const client = await connect(servers.url, { timeout: '1m' })

await keyv()
await unstorage()
await sessions()
await client.close()
console.log('done')

async function keyv(): Promise<void> {
  const cache = new Keyv(new KeyvQuorate(client), { namespace: prefix })
  await cache.set('k', { n: 1 }, 3_600_000)
  assert.deepEqual(await cache.get(['k', 'absent']), [{ n: 1 }, undefined])
  await cache.clear()
  assert.equal(await cache.get('k'), undefined)
}

async function unstorage(): Promise<void> {
  const storage = createStorage({ driver: quorateDriver({ client }) })
  const key = `${prefix}:k`
  await storage.setItem(key, { n: 1 })
  assert.deepEqual(await storage.getItem(key), { n: 1 })
  assert.deepEqual(await storage.getKeys(prefix), [key])
  await storage.removeItem(key)
  assert.equal(await storage.hasItem(key), false)
}

async function sessions(): Promise<void> {
  const app = express()
  app.use(session({ store: new QuorateStore({ client }), secret: 's', resave: false, saveUninitialized: false }))
  app.get('/in', (request, response) => response.send(Object.assign(request.session, { name: 'alice' }).name))
  app.get('/me', (request, response) => response.send('name' in request.session ? request.session.name : 'nobody'))
  app.get('/out', (request, response) => request.session.destroy(() => response.send('out')))
  const server = app.listen(0, '127.0.0.1')
  await once(server, 'listening')
  const { port } = server.address() as AddressInfo
  const texts: string[] = []
  let cookie = ''
  for (const path of ['/in', '/me', '/out', '/me']) {
    const response = await fetch(`http://127.0.0.1:${port}${path}`, { headers: { cookie } })
    cookie = response.headers.get('set-cookie')?.split(';')[0] ?? cookie
    texts.push(await response.text())
  }
  server.close()
  assert.deepEqual(texts, ['alice', 'alice', 'out', 'nobody'])
}
