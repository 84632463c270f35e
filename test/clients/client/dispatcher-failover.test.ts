// A client with a dispatcher survives the same failures of real nodes.

import { repeatWithDispatcher } from './transports.ts'

repeatWithDispatcher('failover', () => import('./failover.test.ts'))
