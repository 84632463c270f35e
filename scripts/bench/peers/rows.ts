// What the peers benchmark compares, and the targets for the ratios between its rows.

import { RedisServer } from '../parts/servers.ts'
import { etcdVersion, startEtcd } from './etcd.ts'
import { bareFastify, overHttp, overResp, type Setup, throughClient } from './quorate.ts'
import { startRedis } from './redis.ts'
import { PIPELINED } from './resp.ts'
import type { Operation, Store } from './workload.ts'

export interface Row {
  /** The name for `--only`. */
  readonly name: string
  readonly title: string
  readonly guarantee: string
  /** The installed program that the row needs. A row without one runs on Node, and so needs a long warm-up. */
  readonly program?: Program
  /** Whether the row runs only if `--only` names it. */
  readonly isExtra?: boolean
  start(setup: Setup): Promise<Store>
}

export interface Program {
  /** The name and version, or null if the program is not installed. */
  version(): string | null
  readonly howToGet: string
}

const ETCD: Program = {
  version: () => etcdVersion()?.replace(' Version:', '') ?? null,
  howToGet: 'put `etcd` on the `PATH` (Debian: `apt install etcd-server`)',
}
const REDIS: Program = {
  version: () => RedisServer.version()?.replace(/ server v=(\S+).*/, ' $1') ?? null,
  howToGet: 'put `redis-server` on the `PATH` (Debian: `apt install redis-server`)',
}

const QUORUM = 'Synced on 2 of 3; quorum reads'
const LINEARIZABLE = 'Synced on 2 of 3; linearizable'

export const ROWS: readonly Row[] = [
  {
    name: 'http',
    title: 'Quorate, HTTP',
    guarantee: `${QUORUM}; keeps concurrent writes`,
    start: (setup) => overHttp(setup, 'siblings', 'carried'),
  },
  {
    name: 'http-latest',
    title: 'Quorate, HTTP, `latest`',
    guarantee: `${QUORUM}; keeps concurrent writes`,
    isExtra: true,
    start: (setup) => overHttp(setup, 'siblings', 'latest'),
  },
  { name: 'client', title: 'Quorate, client', guarantee: `${QUORUM}; keeps concurrent writes`, start: throughClient },
  {
    name: 'resp',
    title: `Quorate, RESP × ${PIPELINED}, \`lww\``,
    guarantee: `${QUORUM}; the last write wins`,
    start: (setup) => overResp(setup, 'lww'),
  },
  {
    name: 'resp-atomic',
    title: `Quorate, RESP × ${PIPELINED}, \`atomic\``,
    guarantee: LINEARIZABLE,
    start: (setup) => overResp(setup, 'atomic'),
  },
  {
    name: 'http-atomic',
    title: 'Quorate, HTTP, `atomic`',
    guarantee: LINEARIZABLE,
    isExtra: true,
    start: (setup) => overHttp(setup, 'atomic', 'none'),
  },
  { name: 'fastify', title: 'Bare fastify', guarantee: 'None: one process that stores nothing', start: bareFastify },
  {
    name: 'etcd',
    title: 'etcd, gRPC',
    guarantee: LINEARIZABLE,
    program: ETCD,
    start: ({ session, callers }) => startEtcd(session, callers),
  },
  {
    name: 'redis',
    title: `Redis × ${PIPELINED}, defaults`,
    guarantee: 'In memory on 1 of 3; a crash or failover loses recent writes',
    program: REDIS,
    start: ({ session, callers }) => startRedis(session, callers, false),
  },
  {
    name: 'redis-durable',
    title: `Redis × ${PIPELINED}, \`appendfsync always\`, \`WAIT 1\``,
    guarantee: 'Synced on the primary, received by 1 replica; a failover to the other can lose writes',
    program: REDIS,
    start: ({ session, callers }) => startRedis(session, callers, true),
  },
]

/** The row `http`, with nodes from another checkout. */
export function rowOfCheckout(checkout: string): Row {
  const http = ROWS[0] as Row
  return {
    ...http,
    name: 'against',
    title: `${http.title}, the other checkout`,
    start: (setup) => http.start({ ...setup, checkout }),
  }
}

/** The least that `row` should do per CPU-second, as a multiple of what `base` does. */
export interface Target extends Readonly<Record<Operation, number>> {
  readonly row: string
  readonly base: string
}

export const TARGETS: readonly Target[] = [
  { row: 'resp', base: 'fastify', get: 2, put: 0.8 },
  { row: 'http', base: 'against', get: 1, put: 1 },
  { row: 'http', base: 'etcd', get: 4, put: 3 },
  { row: 'http-atomic', base: 'etcd', get: 2, put: 1 },
  { row: 'client', base: 'http-latest', get: 1.8, put: 1.4 },
]
