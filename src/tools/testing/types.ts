// The public types of `quorate/testing`.

/// <reference lib="esnext.disposable" preserve="true" />

/** A node of a test cluster: its index, its name (`node-0`), its URL or its entry in `nodes`. */
export type NodeRef = number | string | TestNode

/** A node's identity and ports, which stay the same across restarts. */
export interface NodeAddress {
  readonly index: number
  readonly name: string
  /** The HTTP port. */
  readonly port: number
  readonly peerPort: number
  /** A further free port that is reserved for this node, for a flag that opens another listener. */
  readonly sparePort: number
}

export interface TestNode extends NodeAddress {
  readonly url: string
  readonly running: boolean
  /** The id of the node's process, or undefined while it is not running. */
  readonly pid: number | undefined
  readonly dataDirectory: string
  /** Everything that the node has logged, over all its starts. */
  log(): string
}

export interface ClusterOptions {
  /** How many nodes to start, from 1 to 64. Default: 3. */
  readonly nodes?: number | undefined
  /** More flags of `quorate start`, for every node or as a function of the node. */
  readonly args?: readonly string[] | ((node: NodeAddress) => readonly string[]) | undefined
  /** More environment variables for the nodes. They inherit this process's, except `QUORATE_*`. */
  readonly env?: Readonly<Record<string, string>> | undefined
  /** Keeps nothing on disk, so that a restarted node comes back empty. Default: false. */
  readonly memory?: boolean | undefined
  /** How long a start, a partition or a heal may take, in milliseconds. Default: 60,000. */
  readonly timeoutMs?: number | undefined
  /** The Node.js executable that runs the nodes. Default: this process's. */
  readonly execPath?: string | undefined
  /** An admin token, if `args` turn on authentication. */
  readonly token?: string | undefined
  /** The certificate authority as PEM text, if `args` turn on TLS. */
  readonly ca?: string | undefined
}

export interface RestartOptions {
  /** Deletes the node's data first, as if it had lost its disk. */
  readonly wipe?: boolean | undefined
  /** More flags of `quorate start`, for this start only. */
  readonly args?: readonly string[] | undefined
}

export interface TestCluster extends AsyncDisposable {
  /** The URLs of all nodes, running or not, by index. */
  readonly urls: [string, ...string[]]
  readonly nodes: readonly TestNode[]
  /** The temporary directory that holds the nodes' data and logs. */
  readonly directory: string
  node(node: NodeRef): TestNode
  /** Ends a node's process and waits for it to exit. SIGKILL, the default, is a crash; SIGTERM shuts it down cleanly. */
  kill(node: NodeRef, signal?: 'SIGKILL' | 'SIGTERM'): Promise<void>
  /** Starts a node again, after killing it if it is running, and waits until the other nodes are connected to it. */
  restart(node: NodeRef, options?: RestartOptions): Promise<void>
  /**
   * Cuts the peer links between groups of nodes, and waits until the nodes have noticed. The nodes that no group names
   * form one more group. Clients still reach every node. It replaces an earlier partition.
   */
  partition(...groups: readonly (NodeRef | readonly NodeRef[])[]): Promise<void>
  partition(groups: readonly (readonly NodeRef[])[]): Promise<void>
  /** Ends the partition, and waits until the running nodes are connected again. */
  heal(): Promise<void>
  /** Starts one more node. If all nodes are running and connected, it also waits until the node has its share of data. */
  addNode(options?: Pick<RestartOptions, 'args'>): Promise<TestNode>
  /** Kills all nodes and deletes the directory. Calling it again does nothing. */
  stop(): Promise<void>
}
