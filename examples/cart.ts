// A shopping cart that stays writable on both sides of a network partition, and loses no item when it heals.
// Run it with `npm run example:cart`.

import { connect } from 'quorate/client'
import { startCluster } from 'quorate/testing'

type Cart = string[]

// Concurrent carts merge by union. To remove items as well, store a removal as an entry of its own.
const merge = (carts: Cart[]): Cart => [...new Set(carts.flat())].sort()
const add = (item: string) => (cart: Cart | undefined) => merge([cart ?? [], [item]])

await using cluster = await startCluster({ nodes: 3 })

// Without discovery, each client talks to one node only, as if it were on that node's side of the network.
await using phoneDb = await connect(cluster.node(0).url, { discover: false })
await using laptopDb = await connect(cluster.node(1).url, { discover: false })

// One replica is enough for a read or a write, so even a lone node keeps serving.
await phoneDb.createBucket('carts', { r: 'one', w: 'one' })
const phone = phoneDb.bucket<Cart>('carts', { merge })
const laptop = laptopDb.bucket<Cart>('carts', { merge })

await phone.set('alice', ['bread'], { w: 'all' })

await cluster.partition([0], [1, 2])
console.log('During the partition, the phone has: ', await phone.update('alice', add('milk')))
console.log('During the partition, the laptop has:', await laptop.update('alice', add('eggs')))

await cluster.heal()
console.log('After it heals, the cart has:        ', await phone.get('alice', { r: 'all' }))
