// Nodes as an orchestrator's containers, but without an engine: each in a network namespace of its own, with a host name, a hosts file and an
// address that are new at every start, and one name by which all that are healthy are found. Invariant: nothing is left after `end`.

import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { HttpClient } from '../../scripts/torture/http-client.ts'
import { Namespaces } from '../../scripts/torture/namespaces.ts'
import { NodeProcess } from '../../scripts/torture/node-process.ts'
import { until } from '../../scripts/torture/waiting.ts'
import { NameServer } from './name-server.ts'

export const NODES = 5
/** How often each may be started. */
const ACTORS = 3
const NAME = 'tasks.quorate'
const PORTS = { clientPort: 7480, peerPort: 7481 }

export class Containers {
  readonly #folder = mkdtempSync(join(tmpdir(), 'quorate-names-'))
  readonly #network = new Namespaces(NODES * ACTORS)
  readonly #http = new HttpClient()
  #names: NameServer | null = null
  /** Those that a health check has found, in the order of their start. */
  #found: readonly NodeProcess[] = []
  nodes: readonly NodeProcess[] = []
  /** Who hears of whom; everybody of all that are found, unless told otherwise. */
  sees: (asker: NodeProcess, other: NodeProcess) => boolean = () => true

  async begin(): Promise<void> {
    this.#names = await NameServer.start(this.#network.outside, NAME, (asker) => {
      const from = this.nodes.find(({ host }) => host === asker)
      return this.#found.filter((node) => from !== undefined && this.sees(from, node)).map(({ host }) => host)
    })
    this.nodes = Array.from({ length: NODES }, (_, index) => this.#container(index, 0))
  }

  /** Its volume is that of the host; all else is new with each life. */
  #container(index: number, actor: number): NodeProcess {
    const place = actor * NODES + index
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
    const everywhere = ['--host', '0.0.0.0', '--peer-host', '0.0.0.0']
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

  /** Found by its name once it is healthy, and not before. */
  async start(node: NodeProcess): Promise<void> {
    node.start()
    await until(
      () => `${node.name} is healthy; its log ends:\n${node.logTail()}`,
      async () => {
        const answer = await this.#http.call(node.url, 'GET', '/healthz').catch(() => null)
        return answer?.status === 200 && answer.body.toString().includes('"recovered":true')
      },
      30_000,
    )
    this.#found = [...this.#found, node]
  }

  async stop(node: NodeProcess): Promise<void> {
    this.#found = this.#found.filter((other) => other !== node)
    node.signal('SIGTERM')
    const { code } = await node.exited
    if (code !== 0) throw new Error(`${node.name} ended with ${code}; its log ends:\n${node.logTail()}`)
  }

  /** The same volume under another address. Serves when this resolves. */
  async startAgain(index: number, actor: number): Promise<void> {
    const next = this.#container(index, actor)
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

  /** Waits until all serve and see each other as members of one cluster, and says its id. Fails where there are two. */
  async whole(): Promise<string> {
    let seen = ''
    let ids: readonly string[] = []
    await until(
      () => `one cluster of ${NODES}: ${seen}`,
      async () => {
        const ask = (path: string) => Promise.all(this.nodes.map((node) => this.ask(node, 'GET', path)))
        const answers = await ask('/v1/cluster')
        // A node knows its cluster a moment before it serves in it.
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
      30_000,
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
