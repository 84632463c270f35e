// Two uses of transactions: a sign-up that keeps e-mail addresses unique, and a transfer between two balances.
// Run it with `npm run example accounts`. It starts a local cluster unless QUORATE_URL names a node.

import { randomUUID } from 'node:crypto'
import { connect } from 'quorate/client'
import { startCluster } from 'quorate/testing'

interface Account {
  email: string
  balance: number
}

class Refused extends Error {}

const given = process.env['QUORATE_URL'] ?? ''
await using cluster = given ? null : await startCluster()
await using db = await connect(cluster?.urls ?? given, { timeout: '30s' })

// A transaction stays in one bucket, so the accounts and the index of their addresses share one, under two prefixes.
const accounts = await db.atomic<Account | string>('accounts')

/** Returns the key of the new account. Of several sign-ups with one address, exactly one succeeds. */
function signUp(email: string): Promise<string> {
  const key = `account/${randomUUID()}`
  return accounts.transaction(async (tx) => {
    if ((await tx.get(`email/${email}`)) !== undefined) throw new Refused(`${email} is taken`)
    tx.set(`email/${email}`, key)
    tx.set(key, { email, balance: 100 })
    return key
  })
}

/** The function runs again if another transfer changes one of the two accounts first. */
function transfer(fromKey: string, toKey: string, amount: number): Promise<void> {
  return accounts.transaction(async (tx) => {
    const from = await tx.get<Account>(fromKey)
    if (from === undefined || from.balance < amount) throw new Refused('not enough funds')
    tx.set(fromKey, { ...from, balance: from.balance - amount })
    // This read sees the write above, so a transfer to the same account creates no money.
    const to = await tx.get<Account>(toKey)
    if (to === undefined) throw new Refused('no such account')
    tx.set(toKey, { ...to, balance: to.balance + amount })
  })
}

/** Makes five calls at once, and returns the results of those that were not refused. */
async function race<T>(call: () => Promise<T>): Promise<T[]> {
  const results: T[] = []
  const ignoreRefusal = (error: unknown): void => {
    if (!(error instanceof Refused)) throw error
  }
  await Promise.all(Array.from({ length: 5 }, () => call().then((result) => results.push(result), ignoreRefusal)))
  return results
}

// A domain of its own lets the example run again on the same cluster.
const domain = `${randomUUID()}.example`
const winners = await race(() => signUp(`alice@${domain}`))
console.log(`Of 5 sign-ups with one address, ${winners.length} succeeded.`)

const [alice = ''] = winners
const bob = await signUp(`bob@${domain}`)
const paid = await race(() => transfer(alice, bob, 30))
console.log(`Of 5 transfers of 30 from a balance of 100, ${paid.length} succeeded.`)

// A transaction that only reads sees both accounts at one instant.
const both = await accounts.transaction((tx) => tx.getMany<Account>([alice, bob]))
console.log(`The balances are ${both.map((account) => account?.balance).join(' and ')}.`)
