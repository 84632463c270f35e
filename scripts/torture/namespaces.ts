// A private network for a cluster, in which packets between nodes can be dropped. Each node runs in its own network
// namespace, with a veth link to a router in another namespace. This process has a link to the router too. A blackhole
// rule in the router silently drops one direction between a pair of nodes; client traffic always passes.
//
// This needs root and `ip`. It adds only one device and one route to the host's network. The device and the namespaces
// are removed when this process exits, unless it is killed with SIGKILL.

import { spawnSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import type { Network } from '../harness/cluster.ts'
import { whyFails } from './probe.ts'

/** The number of /24 blocks in 198.18.0.0/15, which is reserved for network benchmarks (RFC 2544). */
const BLOCKS = 512

export class Namespaces implements Network {
  /** Kept short, because it is also used as a network device name. */
  readonly #name: string = `qt${randomBytes(3).toString('hex')}`
  readonly #block: string
  readonly #nodes: number
  readonly #cut = new Set<string>()
  readonly #onExit = (): void => this.#remove()

  constructor(nodes: number) {
    this.#nodes = nodes
    this.#block = freeBlock()
    process.on('exit', this.#onExit)
    try {
      this.#build()
    } catch (error) {
      this.remove()
      throw error
    }
  }

  readonly hostOf = (node: number): string => `${this.#block}.${4 * node + 2}`

  /** The address at which the nodes can reach this process. */
  get outside(): string {
    return `${this.#block}.254`
  }

  readonly startedBy = (node: number): readonly string[] => ['ip', 'netns', 'exec', `${this.#name}-${node}`]

  /** Drops all packets from the first node of each pair to the second. This replaces any earlier cuts. */
  cut(pairs: readonly (readonly [from: number, to: number])[]): void {
    const wanted = new Set(pairs.map(([from, to]) => `from ${this.hostOf(from)} to ${this.hostOf(to)} blackhole`))
    const changes = [
      ...[...wanted].filter((rule) => !this.#cut.has(rule)).map((rule) => `rule add ${rule}`),
      ...[...this.#cut].filter((rule) => !wanted.has(rule)).map((rule) => `rule del ${rule}`),
    ]
    this.#cut.clear()
    for (const rule of wanted) this.#cut.add(rule)
    if (changes.length > 0) ip(['-n', this.#router, '-batch', '-'], changes.join('\n'))
  }

  /**
   * Randomly drops this percentage of the packets between nodes, but no client packets. Returns the number of packets
   * dropped since the previous call.
   */
  lose(percent: number): number {
    const clients = `${this.#block}.254`
    const lost = Number(/packets (\d+)/.exec(this.#nft('list ruleset'))?.[1] ?? 0)
    const rule = `ip saddr != ${clients} ip daddr != ${clients} numgen random mod 100 < ${percent} counter drop`
    const chain = 'chain ip loss forward { type filter hook forward priority 0 ; }'
    const rules = percent > 0 ? ['add table ip loss', `add ${chain}`, `add rule ip loss forward ${rule}`] : []
    this.#nft(['flush ruleset', ...rules].join('\n'))
    return lost
  }

  remove(): void {
    process.off('exit', this.#onExit)
    this.#remove()
  }

  [Symbol.dispose](): void {
    this.remove()
  }

  get #router(): string {
    return `${this.#name}-r`
  }

  #nft(commands: string): string {
    return run('ip', ['netns', 'exec', this.#router, 'nft', '-f', '-'], 'nftables', commands)
  }

  #build(): void {
    const router = this.#router
    ip(['netns', 'add', router])
    ip(['netns', 'exec', router, 'sh', '-c', 'echo 1 > /proc/sys/net/ipv4/ip_forward'])
    const links: string[] = []
    for (let node = 0; node < this.#nodes; node++) {
      const space = `${this.#name}-${node}`
      const gateway = `${this.#block}.${4 * node + 1}`
      ip(['netns', 'add', space])
      links.push(
        `link add to-${node} type veth peer name eth0 netns ${space}`,
        `addr add ${gateway}/30 dev to-${node}`,
        `link set to-${node} up`,
      )
      ip(['-n', router, '-batch', '-'], links.splice(0).join('\n'))
      const own = [`addr add ${this.hostOf(node)}/30 dev eth0`, 'link set lo up', 'link set eth0 up']
      ip(['-n', space, '-batch', '-'], [...own, `route add default via ${gateway}`].join('\n'))
    }
    ip(['link', 'add', this.#name, 'type', 'veth', 'peer', 'name', 'clients', 'netns', router])
    const there = `${this.#block}.253`
    ip(['-n', router, '-batch', '-'], `addr add ${there}/30 dev clients\nlink set clients up`)
    const here = [`addr add ${this.outside}/30 dev ${this.#name}`, `link set ${this.#name} up`]
    ip(['-batch', '-'], [...here, `route add ${this.#block}.0/24 via ${there}`].join('\n'))
  }

  /** Deleting one end of a veth link, or its namespace, also deletes the other end and the routes that use it. */
  #remove(): void {
    const spaces = [this.#router, ...Array.from({ length: this.#nodes }, (_, node) => `${this.#name}-${node}`)]
    spawnSync('ip', ['link', 'del', this.#name], { stdio: 'ignore' })
    for (const space of spaces) spawnSync('ip', ['netns', 'del', space], { stdio: 'ignore' })
  }
}

/** Returns why network namespaces are unavailable on this machine, or null if a trial partition works. */
export function whyNoNamespaces(): string | null {
  if (process.platform !== 'linux') return 'this needs Linux'
  if (process.getuid?.() !== 0) return 'network namespaces need root'
  return whyFails(() => {
    using network = new Namespaces(2)
    network.cut([[0, 1]])
  })
}

/** Returns why random packet loss is unavailable on this machine, or null if it works. */
export function whyNoLoss(): string | null {
  const why = whyNoNamespaces()
  if (why !== null) return why
  return whyFails(() => {
    using network = new Namespaces(0)
    network.lose(1)
  })
}

function freeBlock(): string {
  const taken = ip(['-4', 'addr', 'show']) + ip(['-4', 'route', 'show'])
  const first = randomBytes(2).readUInt16LE()
  for (let place = 0; place < BLOCKS; place++) {
    const number = (first + place) % BLOCKS
    const block = `198.${18 + Math.floor(number / 256)}.${number % 256}`
    if (!taken.includes(`${block}.`)) return block
  }
  throw new Error('no free block of addresses in 198.18.0.0/15')
}

function ip(args: readonly string[], input?: string): string {
  return run('ip', args, 'iproute2', input)
}

/** Runs a command. `from` is the Debian package that provides it, for the error message. */
function run(command: string, args: readonly string[], from: string, input?: string): string {
  const { status, stdout, stderr, error } = spawnSync(command, args, { encoding: 'utf8', ...(input && { input }) })
  const where = `(Debian, Ubuntu: apt-get install ${from})`
  if (error !== undefined) throw new Error(`${command}: ${error.message} ${where}`)
  if (status !== 0) throw new Error(`${command} ${args.join(' ')} exited with ${status}: ${stderr.trim()} ${where}`)
  return stdout
}
