// Accounts in an etcd cluster of three. A transfer works like etcd's own STM: it commits on the condition that the
// revisions are unchanged, and a failed commit returns the current balances for the next try.
//
// The field numbers are those of `rpc.proto` and `kv.proto` in etcd's API.

import type { ClientHttp2Session } from 'node:http2'
import { makeBusy } from '../parts/busy-keys.ts'
import { callEtcd, startEtcdCluster } from '../parts/etcd.ts'
import { bytesIn, field, numberIn } from '../parts/protobuf.ts'
import type { Session } from '../parts/session.ts'
import { ACCOUNTS, type Bank, CALLERS_MAX } from './bank.ts'

const MEMBERS = 3
const TXN = { compare: 1, success: 2, failure: 3 }
const TXN_RESPONSE = { succeeded: 2, responses: 3 }
const COMPARE = { target: 2, key: 3, modRevision: 6 }
const TARGET_MOD_REVISION = 2
const OP = { range: 1, put: 2 }
const REQUEST = { key: 1, value: 2 }
const RANGE_RESPONSE = { kvs: 2 }
const KEY_VALUE = { key: 1, modRevision: 3, value: 5 }

interface Account {
  readonly key: string
  readonly balance: number
  readonly revision: number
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
    const puts = accounts.map(({ key, balance }) => putOf(key, key === from ? balance - 1 : balance + 1))
    const response = await callEtcd(connection, 'Txn', [
      ...accounts.map(isUnchanged),
      ...puts.map((put) => field(TXN.success, field(OP.put, Buffer.concat(put)))),
      ...[from, to].map((key) => field(TXN.failure, rangeOf(key))),
    ])
    if (numberIn(response, TXN_RESPONSE.succeeded) === 1) return
    accounts = accountsIn(response)
  }
}

async function read(connection: ClientHttp2Session, keys: readonly string[]): Promise<Account[]> {
  const ranges = keys.map((key) => field(TXN.success, rangeOf(key)))
  return accountsIn(await callEtcd(connection, 'Txn', ranges))
}

function isUnchanged({ key, revision }: Account): Buffer {
  const fields = [
    field(COMPARE.target, TARGET_MOD_REVISION),
    field(COMPARE.key, Buffer.from(key)),
    field(COMPARE.modRevision, revision),
  ]
  return field(TXN.compare, Buffer.concat(fields))
}

function rangeOf(key: string): Buffer {
  return field(OP.range, field(REQUEST.key, Buffer.from(key)))
}

function putOf(key: string, balance: number): Buffer[] {
  return [field(REQUEST.key, Buffer.from(key)), field(REQUEST.value, Buffer.from(String(balance)))]
}

function accountsIn(response: Buffer): Account[] {
  return bytesIn(response, TXN_RESPONSE.responses)
    .flatMap((op) => bytesIn(op, OP.range))
    .flatMap((range) => bytesIn(range, RANGE_RESPONSE.kvs))
    .map((stored) => ({
      key: String(bytesIn(stored, KEY_VALUE.key)[0]),
      balance: Number(String(bytesIn(stored, KEY_VALUE.value)[0])),
      revision: numberIn(stored, KEY_VALUE.modRevision),
    }))
}
