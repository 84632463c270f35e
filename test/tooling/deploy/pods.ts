// Runs the pods of the release `db` as processes, with the environment and the readiness probe that the chart renders.
// Flags replace the addresses, because all of them share loopback.

import { join } from 'node:path'
import { SLOW_FAILURE_DETECTION } from '../../../scripts/harness/cluster.ts'
import { HttpClient, isStrict, NoAnswer } from '../../../scripts/harness/http-client.ts'
import { NodeProcess } from '../../../scripts/harness/node-process.ts'
import { freePorts, type PortPair } from '../../../scripts/harness/ports.ts'
import { HOST } from '../../../src/tools/cli/processes/child-node.ts'
import { environmentOf, podOf, type Resource } from './chart.ts'

export class Pods {
  readonly #folder: string
  readonly #ports: readonly PortPair[]
  readonly #http = new HttpClient()
  readonly #started = new Map<number, { readonly node: NodeProcess; readonly probePath: string }>()

  /** `folder` gets the pods' volumes. Its subfolders stand for the Secrets of the same names. */
  static async create(folder: string, replicas: number): Promise<Pods> {
    return new Pods(folder, await freePorts(replicas))
  }

  private constructor(folder: string, ports: readonly PortPair[]) {
    this.#folder = folder
    this.#ports = ports
  }

  start(number: number, release: Record<string, Resource>): void {
    const { volumes = [], containers } = podOf(release).spec
    let variables = Object.entries(environmentOf(release, 'db', number)).map(([name, value]) => `${name}=${value}`)
    for (const { name, secret } of volumes)
      variables = variables.map((text) => text.replace(`/etc/quorate/${name}`, join(this.#folder, secret.secretName)))
    const seeds = this.#ports.map(({ peer }) => `${HOST}:${peer}`).join()
    const flags = ['--advertise', HOST, '--join', seeds, '--partitions', '8', ...SLOW_FAILURE_DETECTION]
    const name = `db-${number}`
    const ports = this.#ports[number] as PortPair
    const node = NodeProcess.at(name, ports, join(this.#folder, name), flags, { startedBy: ['env', ...variables] })
    node.start()
    this.#started.set(number, { node, probePath: containers[0].readinessProbe.httpGet.path })
  }

  async stop(number: number): Promise<void> {
    await this.#pod(number).node.terminate()
  }

  async killAll(): Promise<void> {
    await Promise.all([...this.#started.values()].map(({ node }) => node.kill()))
  }

  async end(): Promise<void> {
    await this.killAll()
    await this.#http.close()
  }

  /** `ready`, or the reason why not. */
  async probe(number: number): Promise<string> {
    const { node, probePath } = this.#pod(number)
    try {
      const { status, body } = await this.#http.call(node.url, 'GET', probePath)
      return status === 200 ? 'ready' : body.toString()
    } catch (error) {
      if (error instanceof NoAnswer) return `it does not answer; its log ends:\n${node.logTail()}`
      throw error
    }
  }

  /** Whether a write through this pod reaches a majority of the replicas. */
  async write(number: number): Promise<boolean> {
    const answer = await this.#http.call(this.#pod(number).node.url, 'PUT', '/v1/kv/orders/a', { body: 'tea' })
    return answer.status < 300 && isStrict(answer)
  }

  #pod(number: number): { readonly node: NodeProcess; readonly probePath: string } {
    const pod = this.#started.get(number)
    if (pod === undefined) throw new RangeError(`pod ${number} has not been started`)
    return pod
  }
}
