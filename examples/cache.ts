// A cache in front of a slow service, on fastify. Run it with `npm run example cache`.
// It starts a local cluster unless QUORATE_URL names a node, and listens on PORT (default: 3000).

import { setTimeout as sleep } from 'node:timers/promises'
import fastify from 'fastify'
import { connect } from 'quorate/client'
import { startCluster } from 'quorate/testing'

// While the cluster is down, calls fail at once instead of retrying.
const db = await connect(process.env['QUORATE_URL'] ?? (await startCluster()).urls, { failFast: true })
const prices = await db.cache<number>('prices', {
  settings: { staleWhileRevalidateSeconds: 300, negativeTtlSeconds: 60 },
})

const database = new Map([['tea', 3]])
// This database starts anew with each run, so the prices of an earlier run must go.
await prices.deleteMany(await Array.fromAsync(prices.keys()))
let queries = 0

async function slowQuery(product: string): Promise<number | undefined> {
  queries++
  const price = database.get(product)
  await sleep(1000)
  return price
}

const app = fastify()

app.get<{ Params: { product: string } }>('/prices/:product', async (request, reply) => {
  // However many requests and app servers miss at once, one query runs.
  const price = await prices.getOrCompute(request.params.product, slowQuery, { ttl: '1m' })
  return reply.code(price === undefined ? 404 : 200).send({ price, queries })
})

app.put<{ Params: { product: string; price: string } }>('/prices/:product/:price(^\\d+$)', async (request, reply) => {
  database.set(request.params.product, Number(request.params.price))
  // A query that is still running has read the old price. This also keeps its result out of the cache.
  await prices.delete(request.params.product)
  return reply.code(204).send()
})

const url = await app.listen({ host: '127.0.0.1', port: Number(process.env['PORT'] ?? 3000) })
console.log(`Listening on ${url}. Try:
  curl --parallel --parallel-immediate '${url}/prices/tea?[1-20]'
  curl -X PUT ${url}/prices/tea/4
  curl ${url}/prices/tea`)

// Exiting stops the local cluster and deletes its data.
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => process.exit())
