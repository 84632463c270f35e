// Tampers with data directories under load: wipes one, starts a clone of one, and restores one from a stale backup. The
// cluster converges after each fault. No acknowledged write may be lost, no dot reused and no superseded value
// resurrected. A node must never serve from a cloned or stale directory.

import { cpSync, renameSync, rmSync } from 'node:fs'
import { basename, join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import type { SeededRandom } from '../../../src/simulator/seeded-random.ts'
import { Audit } from '../audit.ts'
import { AuditedClient } from '../audited-client.ts'
import { Cluster } from '../cluster.ts'
import { converge } from '../convergence.ts'
import { checkEverything, checkKeys } from '../final-check.ts'
import type { NodeProcess } from '../node-process.ts'
import { type ScenarioOptions, Verdict } from '../verdict.ts'
import { until, within } from '../waiting.ts'
import { Workload } from '../workload.ts'

const WRITES_MIN = 60
const REFUSED_WITHIN_MS = 30_000

export async function identity({ cycles, short, random, printStatus }: ScenarioOptions): Promise<Verdict> {
  const verdict = new Verdict()
  await using cluster = await Cluster.start({ args: ['--log-level', 'warn'] })
  printStatus(`five nodes are ready; data and logs in ${cluster.folder}`)
  const client = new AuditedClient(cluster, new Audit(), verdict, 'torture', random)
  const scenario = new Identities(client, random.fork('directories'), short)
  for (let count = 0; count < Math.max(1, cycles); count++) {
    await scenario.underLoad((node) => scenario.wiped(node))
    await scenario.underLoad((node) => (count % 2 === 0 ? scenario.clone(node) : scenario.impostors(node)))
    await scenario.underLoad((node) => scenario.restored(node))
    printStatus(`cycle ${count + 1} is done`)
  }
  await checkEverything(client)
  return verdict
}

class Identities {
  readonly #client: AuditedClient
  readonly #random: SeededRandom
  readonly #short: boolean

  constructor(client: AuditedClient, random: SeededRandom, short: boolean) {
    this.#client = client
    this.#random = random
    this.#short = short
  }

  /** Applies the fault to a random node under load, waits for convergence, and checks the keys written meanwhile. */
  async underLoad(what: (node: NodeProcess) => Promise<void>): Promise<void> {
    const { cluster, audit, verdict } = this.#client
    const known = new Set(audit.keys)
    const workload = new Workload(this.#client, { clients: 1, paceMs: this.#short ? 10 : 5 })
    workload.begin()
    await this.#written()
    await what(this.#random.pick(cluster.nodes))
    await this.#written()
    await workload.end()
    await converge(cluster, verdict, { short: this.#short })
    this.#client.judgesFreshness = true
    const written = audit.keys.filter((key) => !known.has(key))
    await checkKeys(this.#client, written)
  }

  async wiped(node: NodeProcess): Promise<void> {
    await node.kill()
    node.wipe()
    this.#client.verdict.inject('directory wiped')
    node.start()
    await node.ready()
  }

  /**
   * Restores a stale backup of the data directory. Peers remember that the node had acknowledged later writes, so it
   * must exit without serving.
   */
  async restored(node: NodeProcess): Promise<void> {
    const { cluster, verdict } = this.#client
    const old = `${node.plan.dir}-old`
    await node.kill()
    copyOf(node, old)
    node.start()
    await node.ready()
    await this.#written()
    await cluster.whole()
    await node.kill()
    node.wipe()
    renameSync(old, node.plan.dir)
    verdict.inject('stale backup restored')
    node.mayEnd()
    node.start()
    const exit = await within(REFUSED_WITHIN_MS, node.exited)
    verdict.hold(
      exit?.code === 1,
      `a node with a stale backup exited with ${exit?.code ?? exit?.signal ?? 'nothing (still running)'}`,
    )
    verdict.hold(!node.reportedReady, 'a node served from a stale backup')
    node.wipe()
    node.start()
    await node.ready()
  }

  /**
   * Starts a clone of the directory under the same name while the original runs. The clone must exit without serving.
   */
  async clone(node: NodeProcess): Promise<void> {
    const { cluster, verdict } = this.#client
    const dir = join(cluster.folder, 'clone')
    // Stop the node during the copy, so that the copy is consistent like a file system snapshot.
    node.signal('SIGSTOP')
    copyOf(node, dir)
    node.signal('SIGCONT')
    // Peers can detect the clone only while they are connected to the original.
    await cluster.whole()
    this.#client.judgesFreshness = false
    const clone = await cluster.another(node.name, dir)
    try {
      clone.start()
      verdict.inject('copy of a directory started under the same name')
      await until('the clone is ready or has exited', () => clone.reportedReady || !clone.running, REFUSED_WITHIN_MS)
      verdict.hold(!clone.reportedReady, 'a clone reported that it was ready')
      const exit = await within(REFUSED_WITHIN_MS, clone.exited)
      verdict.hold(exit?.code === 1, `a clone exited with ${exit?.code ?? exit?.signal ?? 'nothing (still running)'}`)
      verdict.hold(node.running, 'a member exited because of its clone')
    } finally {
      await clone.kill()
      rmSync(dir, { recursive: true, force: true })
    }
  }

  /**
   * Starts a copy of the directory under another member's name, and a second process on the directory itself. Both must
   * be rejected without affecting the members.
   */
  async impostors(node: NodeProcess): Promise<void> {
    const { cluster, verdict } = this.#client
    const dir = join(cluster.folder, 'impostor')
    node.signal('SIGSTOP')
    copyOf(node, dir)
    node.signal('SIGCONT')
    await cluster.whole()
    const other = this.#random.pick(cluster.nodes.filter(({ name }) => name !== node.name))
    const cases = [
      ['a copy of a directory under another name', await cluster.another(other.name, dir)],
      ['a second process on a directory', await cluster.another(node.name, node.plan.dir)],
    ] as const
    for (const [what, impostor] of cases) {
      try {
        impostor.start()
        verdict.inject(`${what}`)
        const exit = await within(REFUSED_WITHIN_MS, impostor.exited)
        verdict.hold(exit?.code === 1, `${what} exited with ${exit?.code ?? exit?.signal ?? 'nothing (still running)'}`)
        verdict.hold(!impostor.reportedReady, `${what} reported that it was ready`)
      } finally {
        await impostor.kill()
      }
    }
    rmSync(dir, { recursive: true, force: true })
    verdict.hold(node.running && other.running, 'a member exited because of an impostor')
  }

  async #written(): Promise<void> {
    const { audit } = this.#client
    const enough = audit.acknowledgedCount + WRITES_MIN
    await until('clients have written', () => audit.acknowledgedCount >= enough, 60_000)
    await delay(this.#random.next() * (this.#short ? 200 : 2000))
  }
}

/** Copies the data directory, except for its lock, which is a socket. */
function copyOf(node: NodeProcess, to: string): void {
  cpSync(node.plan.dir, to, { recursive: true, filter: (path) => !basename(path).startsWith('.') })
}
