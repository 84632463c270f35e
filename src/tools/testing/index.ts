// `quorate/testing`: starts a local cluster of real processes for an application's own tests.

import { LocalCluster } from './local-cluster.ts'
import type { ClusterOptions, TestCluster } from './types.ts'

export type { ClusterOptions, NodeAddress, NodeRef, RestartOptions, TestCluster, TestNode } from './types.ts'

/**
 * Starts a cluster on free loopback ports, with its data in a temporary directory, and resolves once every node serves
 * requests and is connected to the others. If a node fails to start, the error holds the end of its log, and nothing is
 * left running.
 */
export function startCluster(options: ClusterOptions = {}): Promise<TestCluster> {
  return LocalCluster.start(options)
}
