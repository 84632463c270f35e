// Crash-point testing of membership changes on real processes. A rehearsal records the durable steps that each node
// takes. A node is then killed just before and just after each step, while a second change is in progress. No
// acknowledged write may be lost, and both changes must complete.

import type { SeededRandom } from '../../../src/simulator/machines/seeded-random.ts'
import type { Cluster } from '../../harness/cluster.ts'
import type { NodeProcess } from '../../harness/node-process.ts'
import { AuditedClient } from '../audited-client.ts'
import { DurableSteps, type Point, watched } from '../durable-steps.ts'
import { checkEverything } from '../final-check.ts'
import { type Cast, type Play, PLAYS, type Role } from '../membership-actions.ts'
import { type ScenarioOptions, startNodes } from '../scenario.ts'
import { startWorkload } from '../workload.ts'

/** A step that occurs this often (once per partition or hint) is tested at its first occurrence and at a middle one. */
const MANY = 8
/** Caps the middle occurrence, because the number of hints differs between runs. */
const MIDDLE_MAX = 16
const POLL_MS = 20
/** Enough writes that most partitions hold data before the membership changes. */
const WRITES_MIN = 500
/** The fraction of crash points that must be hit. It is below 1 because some steps occur only in certain races. */
const KILLED_FRACTION_MIN = 0.9

interface Scene extends Point {
  readonly play: Play
  readonly role: Role
}

export async function steps(options: ScenarioOptions): Promise<void> {
  const { cycles, share = 1, short, random, verdict, printStatus } = options
  await using cluster = await startNodes(options, { nodes: 3, runtimeFlags: watched })
  const client = new AuditedClient(cluster, options)
  // Two of the three nodes may be down here, so availability is not checked. The elastic scenario covers it.
  client.reachOf = () => null
  // A light load keeps the data small over hundreds of membership changes.
  await using workload = startWorkload(client, { short: true })
  await client.untilWritten(short ? 100 : WRITES_MIN)
  const stage = new Stage(cluster, random.fork('roles'))
  const scenes: Scene[] = []
  for (const play of short ? [random.pick(PLAYS)] : PLAYS) scenes.push(...(await stage.rehearse(play)))
  verdict.metrics['crash points found'] = scenes.length
  printStatus(`${scenes.length} crash points found`)
  const shuffled = random.fork('scenes').shuffle(scenes)
  // Part of the crash points is too few for a fraction to be meaningful, so such a run goes on until it has hit enough.
  const enough = short ? Math.max(1, cycles) : Math.ceil(scenes.length / share)
  let kills = 0
  for (const scene of shuffled) {
    if (kills >= enough) break
    const { play, role, moment, step, count } = scene
    const what = `${play.name}: ${role}, ${moment} "${step}"${count > 1 ? ` (${count})` : ''}`
    const startedAt = performance.now()
    // A step may not occur in every run. The long form tries twice, and the short form takes another.
    const wasKilled = (await stage.act(scene)) || (!short && (await stage.act(scene)))
    const seconds = ((performance.now() - startedAt) / 1000).toFixed(1)
    verdict.metrics[what] = wasKilled ? `killed; stable after ${seconds} s` : 'the step did not recur'
    if (wasKilled) {
      kills++
      verdict.inject(`SIGKILL at a durable step while ${play.name}`)
    }
    printStatus(`${what}: ${verdict.metrics[what]}`)
  }
  verdict.metrics['crash points hit'] = kills
  const least = short ? 1 : Math.ceil(KILLED_FRACTION_MIN * enough)
  verdict.hold(kills >= least, `only ${kills} of ${scenes.length} crash points were hit; at least ${least} must be`)
  await workload.stop()
  await checkEverything(client, options)
}

/** Runs plays on the cluster. Each play replaces one member with a new node. */
class Stage {
  readonly #cluster: Cluster
  readonly #random: SeededRandom
  readonly #steps: DurableSteps

  constructor(cluster: Cluster, random: SeededRandom) {
    this.#cluster = cluster
    this.#random = random
    this.#steps = new DurableSteps(cluster.folder)
  }

  /** Runs the play without kills, and returns a crash point before and after each step that it took. */
  async rehearse(play: Play): Promise<Scene[]> {
    const cast = await this.#cast()
    const before = new Map(play.roles.map((role) => [role, this.#steps.takenBy(cast[role]).length]))
    await play.perform(this.#cluster, cast)
    return play.roles.flatMap((role) =>
      pointsOf(this.#steps.takenBy(cast[role]).slice(before.get(role))).map((point) => ({ play, role, ...point })),
    )
  }

  /** Runs the play with a kill at the crash point. Returns whether the step occurred and the node was killed. */
  async act({ play, role, ...point }: Scene): Promise<boolean> {
    const cast = await this.#cast()
    const victim = cast[role]
    this.#steps.order(victim, point)
    let kills = 0
    const keeper = setInterval(() => {
      if (victim.exit?.signal !== 'SIGKILL') return
      kills++
      this.#steps.order(victim, null)
      victim.start()
    }, POLL_MS)
    try {
      await play.perform(this.#cluster, cast)
      this.#steps.order(victim, null)
      // The victim may still be about to die at the very last step, so wait again while it can be restarted.
      await this.#cluster.untilStable()
    } finally {
      clearInterval(keeper)
    }
    return kills > 0
  }

  async #cast(): Promise<Cast> {
    const [leaver, stayer, observer] = this.#random.shuffle(this.#cluster.nodes) as [
      NodeProcess,
      NodeProcess,
      NodeProcess,
    ]
    return { joiner: await this.#cluster.guest(), leaver, stayer, observer }
  }
}

function pointsOf(taken: readonly string[]): Point[] {
  const counts = new Map<string, number>()
  for (const step of taken) counts.set(step, (counts.get(step) ?? 0) + 1)
  return [...counts].flatMap(([step, count]) =>
    (count >= MANY ? [1, Math.min(count >> 1, MIDDLE_MAX)] : [1]).flatMap((at) =>
      (['before', 'after'] as const).map((moment): Point => ({ step, count: at, moment })),
    ),
  )
}
