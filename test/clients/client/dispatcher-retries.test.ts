// The client's failures against scripted nodes are the same with a dispatcher.

import { repeatWithDispatcher } from './transports.ts'

repeatWithDispatcher('retries', () => import('./retries.test.ts'))
repeatWithDispatcher('atomic retries', () => import('./atomic-retries.test.ts'))
repeatWithDispatcher('watches and feeds', () => import('./following.test.ts'))
repeatWithDispatcher('slow nodes', () => import('./slow-nodes.test.ts'))
repeatWithDispatcher('TLS errors', () => import('./tls-errors.test.ts'))
repeatWithDispatcher('connections', () => import('./connections.test.ts'))
