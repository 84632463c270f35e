// A simulated cluster of any size whose data directories a test damages between runs.

import type { BucketSettings } from '../../../../../src/core/membership/bucket-settings.ts'
import { invariant } from '../../../../../src/errors.ts'
import { type Host, SimulatedCluster } from '../../../../../src/simulator/simulated-cluster.ts'
import { wait } from '../../../../../src/simulator/machines/virtual-clock.ts'
import { BUCKET, nodeOf } from '../scenario.ts'

const REQUEST = { bucket: BUCKET, timeoutMs: 4000 }

export class DamagedCluster extends SimulatedCluster {
  readonly first: Host = this.host('node-0')

  static async begin(nodes: number, settings: Partial<BucketSettings>): Promise<DamagedCluster> {
    const cluster = new DamagedCluster({ seed: 'damage', nodes, partitions: 8 })
    await cluster.restart(...cluster.hosts)
    const outcome = await cluster.time.runToCompletion(nodeOf(cluster.first).putBucket(BUCKET, settings))
    invariant(outcome.type === 'ok', 'the bucket is configured')
    return cluster
  }

  pass(ms: number): Promise<void> {
    return this.time.runToCompletion(wait(this.time, ms))
  }

  async stop(host: Host): Promise<void> {
    if (host.node) await this.time.runToCompletion(host.node.lifecycle.stop())
    this.crash(host, 'reset', false)
  }

  async restart(...hosts: readonly Host[]): Promise<void> {
    if (!(await this.tryRestart(...hosts))) throw new Error('not every running node serves after the restart')
  }

  /** For nodes that may have to wait for an intact peer. Returns whether all serve. */
  async tryRestart(...hosts: readonly Host[]): Promise<boolean> {
    for (const host of hosts) await this.stop(host)
    for (const host of hosts) this.start(host)
    const serves = await this.servesWithin(10_000)
    await this.pass(3000)
    return serves
  }

  /** The value is padded, so that it can move to disk. */
  async put(key: string, text: string, bucket: string = BUCKET): Promise<void> {
    const content = { contentType: 'text/plain', meta: [], bytes: Buffer.from(text.padEnd(200)) }
    const put = nodeOf(this.first).coordinator.put({ ...REQUEST, bucket, key, content })
    const { type } = await this.time.runToCompletion(put)
    invariant(type === 'stored', `the write is stored: ${type}`)
  }

  async delete(key: string): Promise<string> {
    return (await this.time.runToCompletion(nodeOf(this.first).coordinator.delete({ ...REQUEST, key }))).type
  }

  /** The key's values, or else the type of the outcome. */
  async get(key: string): Promise<string> {
    const read = await this.time.runToCompletion(nodeOf(this.first).coordinator.get({ ...REQUEST, key }))
    if (read.type !== 'found') return read.type
    const texts = read.versions.map(({ content }) =>
      Buffer.from(content?.bytes ?? [])
        .toString()
        .trim(),
    )
    return texts.sort().join()
  }

  /** Stops the first host, and flips a bit of this text in its log. */
  async corrupt(text: string): Promise<void> {
    await this.stop(this.first)
    const image = new Map([...this.first.disk.image()].map(([name, bytes]) => [name, Buffer.from(bytes)]))
    for (const [name, bytes] of image)
      if (name.startsWith('log-') && bytes.includes(text)) bytes[bytes.indexOf(text)]! ^= 1
    this.first.disk.restore(image)
  }
}
