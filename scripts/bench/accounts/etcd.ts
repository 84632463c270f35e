// Accounts in an etcd cluster of three. A transfer works like etcd's own STM: it commits on the condition that the
// revisions are unchanged, and a failed commit returns the current balances for the next try.

import type { ClientHttp2Session } from 'node:http2'
import { makeBusy } from '../parts/busy-keys.ts'
import { callEtcd, startEtcdCluster } from '../parts/etcd.ts'
import type { KeyValue, Responses } from '../parts/etcd-messages.ts'
import type { Session } from '../parts/session.ts'
import { ACCOUNTS, type Bank, CALLERS_MAX } from './bank.ts'

const MEMBERS = 3
const TARGET_MOD_REVISION = 2

interface Account {
  readonly key: string
  readonly balance: number
  readonly modRevision: KeyValue['modRevision']
}

export async function etcdBank(session: Session, earlierWrites: number): Promise<Bank> {
  const { pids, connectTo } = await startEtcdCluster(session, MEMBERS)
  const connections = Array.from({ length: CALLERS_MAX }, (_, at) => connectTo(at % MEMBERS))
  const connection = (at: number) => connections[at] as ClientHttp2Session
  await makeBusy(ACCOUNTS, earlierWrites, (key) => callEtcd(connection(0), 'Put', putOf(key, 0)))
  let calls = 0
  return {
    pids,
    balances: async () => (await read(connection(0), ACCOUNTS)).map(({ balance }) => balance),
    // etcd's client has one connection to each member, and uses them in turn.
    inOneClient: (_caller, from, to) => transfer(connection(calls++ % MEMBERS), from, to),
    inOwnClients: (caller, from, to) => transfer(connection(caller), from, to),
  }
}

async function transfer(connection: ClientHttp2Session, from: string, to: string): Promise<void> {
  let accounts = await read(connection, [from, to])
  for (;;) {
    const response = await callEtcd(connection, 'Txn', {
      compare: accounts.map(({ key, modRevision }) => ({
        target: TARGET_MOD_REVISION,
        key: Buffer.from(key),
        modRevision,
      })),
      success: accounts.map(({ key, balance }) => ({ put: putOf(key, key === from ? balance - 1 : balance + 1) })),
      failure: [from, to].map(rangeOf),
    })
    if (response.succeeded) return
    accounts = accountsIn(response)
  }
}

async function read(connection: ClientHttp2Session, keys: readonly string[]): Promise<Account[]> {
  return accountsIn(await callEtcd(connection, 'Txn', { success: keys.map(rangeOf) }))
}

function rangeOf(key: string): object {
  return { range: { key: Buffer.from(key) } }
}

function putOf(key: string, balance: number): object {
  return { key: Buffer.from(key), value: Buffer.from(String(balance)) }
}

function accountsIn({ responses }: Responses['Txn']): Account[] {
  return responses
    .flatMap(({ range }) => range?.kvs ?? [])
    .map(({ key, value, modRevision }) => ({ key: String(key), balance: Number(String(value)), modRevision }))
}
