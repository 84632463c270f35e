// A shopping cart that stays writable on both sides of a network partition. When it heals, no item is lost, and no removed
// item comes back. Run it with `npm run example cart`. If QUORATE_URL names a node, it uses that and cuts no link.

import { connect } from 'quorate/client'
import { startCluster } from 'quorate/testing'

/** The quantity of each item. */
type Cart = Record<string, number>

const given = process.env['QUORATE_URL'] ?? ''
await using cluster = given ? null : await startCluster({ nodes: 3 })

// Without discovery, each client talks to one node only, as if it were on that node's side of the network.
await using phoneDb = await connect(cluster?.node(0).url ?? given, { discover: false })
await using laptopDb = await connect(cluster?.node(1).url ?? given, { discover: false })

// A map merges field by field, and even a lone node keeps serving it. Concurrent changes of one field do not add up: the
// later one wins. A bucket's TTL would count from a cart's first write, so to expire idle carts, give each change a `ttl`.
const phone = await phoneDb.maps<Cart>('baskets')
const laptop = await laptopDb.maps<Cart>('baskets')

await phone.setFields('alice', { bread: 1, tea: 1 })

await cluster?.partition([0], [1, 2])
await phone.setFields('alice', { milk: 2 })
await phone.removeFields('alice', ['tea'])
await laptop.setFields('alice', { eggs: 12 })
const when = cluster ? 'During the partition' : 'Without a partition'
console.log(`${when}, the phone has: `, await phone.get('alice'))
console.log(`${when}, the laptop has:`, await laptop.get('alice'))

await cluster?.heal()
console.log('In the end, the cart has:            ', await phone.get('alice', { r: 'quorum' }))
