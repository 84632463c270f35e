// Imitates an orchestrator's containers without a container engine. Each node runs in its own network namespace and
// gets a new host name, hosts file and address at every start. One DNS name resolves to all healthy nodes. `end`
// removes everything.

import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { HttpClient } from '../../../scripts/harness/http-client.ts'
import { Namespaces } from '../../../scripts/torture/namespaces.ts'
import { NodeProcess } from '../../../scripts/harness/node-process.ts'
import { until } from '../../../scripts/harness/waiting.ts'
import { NameServer } from './name-server.ts'

export const NODES = 5
/** How many times each node may be started. */
const STARTS_MAX = 3
const NAME = 'tasks.quorate'
const PORTS = { clientPort: 7480, peerPort: 7481 }

export class Containers {
  readonly #folder = mkdtempSync(join(tmpdir(), 'quorate-names-'))
  readonly #network = new Namespaces(NODES * STARTS_MAX)
  readonly #http = new HttpClient()
  #names: NameServer | null = null
  /** The nodes that have passed a health check, in start order. */
  #found: readonly NodeProcess[] = []
  nodes: readonly NodeProcess[] = []
  /** Whether DNS answers for `asker` include `other`. By default every node sees all healthy nodes. */
  sees: (asker: NodeProcess, other: NodeProcess) => boolean = () => true

  async begin(): Promise<void> {
    this.#names = await NameServer.start(this.#network.outside, NAME, (asker) => {
      const from = this.nodes.find(({ host }) => host === asker)
      return this.#found.filter((node) => from !== undefined && this.sees(from, node)).map(({ host }) => host)
    })
    this.nodes = Array.from({ length: NODES }, (_, index) => this.#container(index, 0))
  }

  /** The data directory persists across starts, like a volume. Everything else is new each time. */
  #container(index: number, generation: number): NodeProcess {
    const place = generation * NODES + index
    const host = this.#network.hostOf(place)
    const name = `host-${index}`
    const etc = join(this.#folder, `etc-${place}`)
    mkdirSync(etc)
    writeFileSync(join(etc, 'hosts'), `127.0.0.1 localhost\n${host} container-${place}\n`)
    writeFileSync(join(etc, 'resolv.conf'), `nameserver ${this.#network.outside}\noptions ndots:0\n`)
    const setUp = [
      `hostname container-${place}`,
      ...['hosts', 'resolv.conf'].map((file) => `mount --bind ${etc}/${file} /etc/${file}`),
    ]
    const dir = join(this.#folder, name)
    const everywhere = ['--host', '0.0.0.0', '--peer-host', '0.0.0.0', '--insecure']
    return new NodeProcess({
      name,
      ...PORTS,
      host,
      dir,
      args: ['--name', name, '--data', dir, ...everywhere, '--join', NAME, '--expect', String(NODES)],
      logFile: join(this.#folder, `${name}.log`),
      startedBy: [
        ...this.#network.startedBy(place),
        ...['unshare', '--uts', 'sh', '-ec', `${setUp.join('\n')}\nexec "$@"`, 'sh'],
      ],
    })
  }

  /** Starts a node and adds it to DNS once it is healthy. */
  async start(node: NodeProcess): Promise<void> {
    node.start()
    await until(
      () => `${node.name} is healthy; its log ends:\n${node.logTail()}`,
      async () => {
        const answer = await this.#http.call(node.url, 'GET', '/healthz').catch(() => null)
        return answer?.status === 200 && answer.body.toString().includes('"recovered":true')
      },
    )
    this.#found = [...this.#found, node]
  }

  async stop(node: NodeProcess): Promise<void> {
    this.#found = this.#found.filter((other) => other !== node)
    node.signal('SIGTERM')
    const { code } = await node.exited
    if (code !== 0) throw new Error(`${node.name} ended with ${code}; its log ends:\n${node.logTail()}`)
  }

  /** Restarts a node with the same data directory at a new address, and waits until it is ready. */
  async startAgain(index: number, generation: number): Promise<void> {
    const next = this.#container(index, generation)
    this.nodes = this.nodes.with(index, next)
    await this.start(next)
    await next.ready()
  }

  async ask(node: NodeProcess, method: 'GET' | 'PUT', path: string, body?: string): Promise<readonly [number, string]> {
    const answer = await this.#http.call(node.url, method, path, {
      headers: { 'quorate-sloppy': '?0' },
      ...(body !== undefined && { body }),
    })
    return [answer.status, answer.body.toString()]
  }

  /**
   * Waits until all nodes are ready and reach each other in one cluster, and returns its id. Throws if there are
   * several clusters.
   */
  async whole(): Promise<string> {
    let seen = ''
    let ids: readonly string[] = []
    await until(
      () => `one cluster of ${NODES}: ${seen}`,
      async () => {
        const ask = (path: string) => Promise.all(this.nodes.map((node) => this.ask(node, 'GET', path)))
        const answers = await ask('/v1/cluster')
        // A node reports its cluster shortly before it is ready to serve.
        const ready = await ask('/readyz')
        seen = [...answers, ...ready].map(([status, body]) => `${status} ${body}`).join('\n')
        if ([...answers, ...ready].some(([status]) => status !== 200)) return false
        const views = answers.map(([, body]) => JSON.parse(body) as { id: string; members: { status: string }[] })
        ids = [...new Set(views.map(({ id }) => id))]
        if (ids.length > 1) throw new Error(`several clusters: ${ids.join()}`)
        return views.every(
          ({ members }) => members.length === NODES && members.every(({ status }) => status !== 'unreachable'),
        )
      },
    )
    return ids.join()
  }

  async end(): Promise<void> {
    await Promise.all(this.nodes.map((node) => node.kill()))
    await this.#http.close()
    this.#names?.stop()
    this.#network.remove()
    rmSync(this.#folder, { recursive: true, force: true })
  }
}
