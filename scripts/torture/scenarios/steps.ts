// What nodes make durable while members come and go, step by step: first it is seen which steps there are, then a node is killed at each, right
// before and right after it, while another change is under way. Nothing acknowledged may be lost, and both changes come to their end.

import type { SeededRandom } from '../../../src/simulator/seeded-random.ts'
import { Audit } from '../audit.ts'
import { AuditedClient } from '../audited-client.ts'
import { Cluster } from '../cluster.ts'
import { converge } from '../convergence.ts'
import { DurableSteps, type Point, watched } from '../durable-steps.ts'
import { checkEverything } from '../final-check.ts'
import { type Cast, type Play, PLAYS, type Role } from '../member-plays.ts'
import type { NodeProcess } from '../node-process.ts'
import { type ScenarioOptions, Verdict } from '../verdict.ts'
import { until } from '../waiting.ts'
import { Workload } from '../workload.ts'

/** A step that is taken for each partition or hint comes more often: then the first, and one in the middle. */
const MANY = 8
/** How many hints there are is another matter each time. */
const MIDDLE_MOST = 16
const POLL_MS = 20
/** So that most partitions hold something when members come and go. */
const WRITES_LEAST = 500
const WRITTEN_WITHIN_MS = 60_000
/** Of the places: some steps come only where processes race for them. */
const KILLED_PART_LEAST = 0.9

interface Scene extends Point {
  readonly play: Play
  readonly role: Role
}

export async function steps({ cycles, short, random, printStatus }: ScenarioOptions): Promise<Verdict> {
  const verdict = new Verdict()
  await using cluster = await Cluster.start({ nodes: 3, args: ['--log-level', 'warn'], runtimeFlags: watched })
  printStatus(`three nodes serve; data and logs in ${cluster.folder}`)
  const client = new AuditedClient(cluster, new Audit(), verdict, 'torture', random)
  // Of three nodes two may be away: how available that leaves them is what `elastic` is about.
  client.reachOf = () => null
  const workload = new Workload(client, { clients: 1, paceMs: 20 })
  workload.begin()
  await until('something is written', () => client.audit.acknowledgedCount >= WRITES_LEAST, WRITTEN_WITHIN_MS)
  const stage = new Stage(cluster, random.fork('roles'))
  const scenes: Scene[] = []
  for (const play of PLAYS) scenes.push(...(await stage.rehearse(play)))
  verdict.metrics['places to be killed at'] = scenes.length
  printStatus(`${scenes.length} places to be killed at`)
  const shuffled = random.fork('scenes').shuffle(scenes)
  const chosen = short ? shuffled.slice(0, Math.max(1, cycles)) : shuffled
  let kills = 0
  for (const scene of chosen) {
    const { play, role, moment, step, count } = scene
    const what = `${play.name}: ${role}, ${moment} "${step}"${count > 1 ? ` (${count})` : ''}`
    const startedAt = performance.now()
    // What did not come may come the next time.
    const wasKilled = (await stage.act(scene)) || (await stage.act(scene))
    const seconds = ((performance.now() - startedAt) / 1000).toFixed(1)
    verdict.metrics[what] = wasKilled ? `killed, and settled after ${seconds} s` : 'did not come again'
    if (wasKilled) {
      kills++
      verdict.inject(`SIGKILL at a durable step while ${play.name}`)
    }
    printStatus(`${what}: ${verdict.metrics[what]}`)
  }
  verdict.metrics['places killed at'] = kills
  // A few scenes say little of a part.
  const least = short ? 1 : Math.ceil(KILLED_PART_LEAST * chosen.length)
  verdict.hold(kills >= least, `nodes were killed at ${kills} of ${chosen.length} places; at least at ${least}`)
  await workload.end()
  await converge(cluster, verdict, { short })
  await checkEverything(client)
  return verdict
}

/** One node after the other takes another one's place. */
class Stage {
  readonly #cluster: Cluster
  readonly #random: SeededRandom
  readonly #steps: DurableSteps

  constructor(cluster: Cluster, random: SeededRandom) {
    this.#cluster = cluster
    this.#random = random
    this.#steps = new DurableSteps(cluster.folder)
  }

  /** Nobody is killed. All the steps that are taken, each with its moments. */
  async rehearse(play: Play): Promise<Scene[]> {
    const cast = await this.#cast()
    const before = new Map(play.roles.map((role) => [role, this.#steps.takenBy(cast[role]).length]))
    await play.carryOut(this.#cluster, cast)
    return play.roles.flatMap((role) =>
      pointsOf(this.#steps.takenBy(cast[role]).slice(before.get(role))).map((point) => ({ play, role, ...point })),
    )
  }

  /** Whether the step came, and the node was killed at it. */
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
      await play.carryOut(this.#cluster, cast)
      this.#steps.order(victim, null)
      // It may be dying of the last step of all.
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
    (count >= MANY ? [1, Math.min(count >> 1, MIDDLE_MOST)] : [1]).flatMap((at) =>
      (['before', 'after'] as const).map((moment): Point => ({ step, count: at, moment })),
    ),
  )
}
