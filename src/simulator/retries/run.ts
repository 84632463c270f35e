// Ends an ordinary seed with retried writes. It plays four fixed rounds of stories in the seed's buckets, and then one
// random round for each hold of `story.ts`.
//
// It runs after the other faults, because the promise covers only strict writes whose node returns with its disk.

import type { SeededRandom } from '../machines/seeded-random.ts'
import { wait } from '../machines/virtual-clock.ts'
import { tally, type World } from '../world.ts'
import type { ClientSettings } from './client.ts'
import { CONTEXTS, type Hold, HOLDS, play, type Script, type Step, Story } from './story.ts'

/** A script without its key. `sloppy` is the bucket's setting unless it is given. */
type Plot = Omit<Script, 'target'> & { readonly sloppy?: false }

/** A hold without its host. Each plot is played in each bucket, and the hold waits for the first of the first. */
interface Round extends Omit<Hold, 'host'> {
  readonly buckets: readonly string[]
  readonly plots: readonly Plot[]
}

const PLOTS_PER_ROUND = 3
/** Lets links come up again, and the held attempts spread. */
const SETTLE_MS = 600
const STEPS: readonly Step[] = ['set', 'set', 'delete']
/** The longest outlasts an attempt's timeout. */
const DURATIONS_MS = [100, 400, 1800]
/** The `Date` header of any response keeps the Node client from being more than a second ahead. */
const CLOCK_ERRORS_MS = [0, 0, 0, -300, 300, 1000, -60_000]
const FENCE_ERRORS_MS = [0, 0, 0, 0, -300, 300, -60_000, 60_000]
/** The shortest are false alarms: the client retries while a healthy node is still at work. */
const SILENCES_MS = [0.5, 2, 20, 60, 60, 60, 300]

const CLIENT: ClientSettings = { clockErrorMs: 0, fenceErrorMs: 0, silenceMs: 20 }
const SET: Plot = { before: [], held: 'set', after: ['set'], context: 'latest', client: CLIENT, sloppy: false }
const BALANCED: Plot = { ...SET, after: ['delete'], client: { ...CLIENT, silenceMs: 100, isBalanced: true } }
/**
 * First attempts that could arrive after the next write: behind their fence, before a fence that is far off, a delete,
 * and one whose retry is refused.
 */
const OVERTAKEN: readonly Plot[] = [
  SET,
  { ...SET, client: { ...CLIENT, fenceErrorMs: 60_000 } },
  { ...SET, held: 'delete' },
  { ...SET, client: { ...CLIENT, fenceErrorMs: 60_000 }, isCutOff: true },
]
/** A first attempt that is stored and outlasts its timeout, while its retry is refused. */
const STRANDED: Plot = { ...SET, after: [], isCutOff: true }

export async function checkRetriedWrites(world: World): Promise<void> {
  const { cluster, plan } = world
  const primariesOf = (bucket: string, key: string): readonly string[] =>
    cluster.serving[0]?.node?.status.place(bucket, key).preferenceList ?? []
  const buckets = plan.buckets.map(({ name }) => name)
  const random = cluster.random.fork('retried writes')
  const played: (readonly [Hold, Story])[] = []
  for (const [number, round] of roundsOf(random, buckets, !plan.memory).entries()) {
    const scripts = scriptsOf(round, `retried-${number}`)
    const primaries = scripts[0] ? primariesOf(scripts[0].target.bucket, scripts[0].target.key) : []
    if (primaries.length === 0) break
    const hold = { ...round, host: cluster.host(random.pick(primaries)) }
    const stories = scripts.map((script) => new Story(world, script))
    await cluster.time.runToCompletion(play(world, hold, stories).then(() => wait(cluster.time, SETTLE_MS)))
    played.push(...stories.map((story) => [hold, story] as const))
  }
  for (const [hold, story] of played) await judge(world, hold, story)
}

async function judge(world: World, { at, isOfRetry }: Hold, story: Story): Promise<void> {
  const { cluster, operations, violations, isWatched } = world
  const { target, held } = story.script
  const wasRead = await cluster.time.runToCompletion(story.end())
  tally(operations, `${story.wasRetried ? 'retried ' : ''}${held} held up (${at})`)
  violations.judges('G4 retried writes', story.excuse, !wasRead && 'the last read was not strict')
  const [fault] = story.faults
  if (fault === undefined || !isWatched) return
  const attempt = `${isOfRetry ? 'a retry' : 'the first attempt'} of a ${held} of ${target.bucket}/${target.key}`
  violations.add(fault.guarantee, `${attempt} was held up (${at}), and ${fault.what}`)
}

/** The first bucket of a plan keeps siblings, so the second round strands one. */
function roundsOf(random: SeededRandom, buckets: readonly string[], hasDisks: boolean): Round[] {
  return [
    { at: 'network', isOfRetry: false, durationMs: 1000, buckets, plots: OVERTAKEN },
    { at: 'stored', isOfRetry: false, durationMs: 1000, buckets, plots: [SET] },
    { at: 'stored', isOfRetry: false, durationMs: 1000, buckets, plots: [BALANCED] },
    { at: 'stored', isOfRetry: false, durationMs: 1800, buckets: buckets.slice(0, 1), plots: [STRANDED] },
    ...random.shuffle(HOLDS.filter((at) => at !== 'killed' || hasDisks)).map((at) => ({
      at,
      isOfRetry: random.chance(0.3),
      durationMs: random.pick(DURATIONS_MS),
      buckets: random.shuffle(buckets),
      plots: Array.from({ length: PLOTS_PER_ROUND }, () => plotOf(random)),
    })),
  ]
}

function plotOf(random: SeededRandom): Plot {
  const held = random.pick(STEPS)
  return {
    before: random.chance(0.6) ? ['set'] : [],
    held,
    after: [held === 'set' ? random.pick(STEPS) : 'set', ...(random.chance(0.3) ? [random.pick(STEPS)] : [])],
    context: random.pick(CONTEXTS),
    client: {
      clockErrorMs: random.pick(CLOCK_ERRORS_MS),
      fenceErrorMs: random.pick(FENCE_ERRORS_MS),
      silenceMs: random.pick(SILENCES_MS),
      isBalanced: random.chance(0.25),
    },
    ...(random.chance(0.5) && { sloppy: false }),
    isCutOff: random.chance(0.15),
  }
}

function scriptsOf({ buckets, plots }: Round, name: string): Script[] {
  return buckets.flatMap((bucket) =>
    plots.map(({ sloppy, ...plot }, i) => ({
      ...plot,
      target: { bucket, key: `${name}-${bucket}-${i}`, r: 'quorum', w: 'quorum', ...(sloppy === false && { sloppy }) },
    })),
  )
}
