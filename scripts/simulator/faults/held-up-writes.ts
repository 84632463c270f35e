// Delays one idempotent write while another attempt of it is applied, and while enough later writes follow for the key to
// forget that attempt. The write must still take effect at most once (G19, G20).
//
// It runs in a cluster without other faults, because during a network partition a client's retry beyond the window may
// legitimately count twice.

import type { Operations, GetOutcome, KeyOptions, RetryOptions } from '../../../src/dynamo/coordinator/operations.ts'
import { RESULTS_MAX } from '../../../src/extensions/atomic/model/result-window.ts'
import { TOKEN_TOMBSTONES_MAX } from '../../../src/core/at-most-once/attempts.ts'
import { UPDATES_REMEMBERED } from '../../../src/extensions/data-types/model/collection.ts'
import { INCREMENTS_REMEMBERED } from '../../../src/extensions/data-types/model/tally.ts'
import type { ConflictMode } from '../../../src/core/causality/merge-policy.ts'
import { invariant } from '../../../src/errors.ts'
import type { Host, SimulatedCluster } from '../../../src/simulator/simulated-cluster.ts'
import { wait } from '../../../src/simulator/machines/virtual-clock.ts'
import { tally, type World } from '../../../src/simulator/world.ts'

/**
 * Where the write waits.
 * - `socket`, `outsider-socket`: unread, in the socket of a paused primary replica, or of a paused node that is not one.
 * - `started`: at a node that is paused as soon as it has begun the write.
 * - `forwarded`: at a paused primary replica, to which another node has forwarded it.
 * - `request`, `reply`: in the network, to or from that primary replica. No client retries, but the node may resend it.
 */
const HOLDS = ['socket', 'outsider-socket', 'started', 'forwarded', 'request', 'reply'] as const
export type Hold = (typeof HOLDS)[number]

/** Only atomic and counter buckets forward writes. */
export function holdsOf(conflict: ConflictMode | undefined): readonly Hold[] {
  return conflict === 'atomic' || conflict === 'counter' ? HOLDS : HOLDS.slice(0, 3)
}

type Options = KeyOptions & RetryOptions
type Write = (coordinator: Operations, options: Options) => Promise<{ readonly type: string }>

interface Mode {
  readonly write: Write
  /** A later write. It undoes the first unless that is an increment. */
  readonly later: Write
  /**
   * The number of later writes after which the key has forgotten the first. `concurrency` is how many can be sent at
   * once.
   */
  readonly window: number
  readonly concurrency?: number
  /** Matches a value that shows the write twice, or again after it was undone. */
  readonly twice: RegExp
}

const putting =
  (text: string): Write =>
  (coordinator, options) =>
    coordinator.put({ ...options, context: 'latest', content: { contentType: '', meta: [], bytes: Buffer.from(text) } })

const INCREMENTS = {
  write: (coordinator, options) => coordinator.increment({ ...options, by: 1n }),
  later: (coordinator, options) => coordinator.increment({ ...options, by: 0n }),
  twice: /2/,
} satisfies Partial<Mode>
const UPDATES = {
  later: (coordinator, options) => coordinator.update({ ...options, remove: ['held'] }),
  window: UPDATES_REMEMBERED,
  twice: /held/,
} satisfies Partial<Mode>
const PUTS: Mode = {
  write: putting('held'),
  later: putting('later'),
  window: TOKEN_TOMBSTONES_MAX + 64,
  concurrency: 32,
  twice: /held/,
}

const MODES: Readonly<Record<ConflictMode, Mode>> = {
  siblings: PUTS,
  lww: PUTS,
  atomic: { ...INCREMENTS, window: RESULTS_MAX },
  counter: { ...INCREMENTS, window: INCREMENTS_REMEMBERED + 128 },
  set: { ...UPDATES, write: (coordinator, options) => coordinator.update({ ...options, add: ['held'], remove: [] }) },
  map: {
    ...UPDATES,
    write: (coordinator, options) => coordinator.update({ ...options, set: [['held', '1']], remove: [] }),
  },
}

const TIMEOUT_MS = 20_000
const PAUSE_MS = 4000
const SETTLE_MS = 2000
/** Overflowing a window takes many writes, so only one seed in this many does it. */
const SEEDS_PER_RUN = 4

export interface HeldUpWrite {
  /** The type of the held attempt's outcome. */
  readonly outcome: string
  /** The key's final value if it shows the write twice, and otherwise null. */
  readonly twice: string | null
}

/** Null if the key has too few replicas for this hold. */
export async function holdUpWrite(
  cluster: SimulatedCluster,
  bucket: string,
  key: string,
  hold: Hold,
): Promise<HeldUpWrite | null> {
  const { time, network } = cluster
  const node = cluster.serving[0]?.node
  invariant(node !== undefined && node !== null, 'a node serves')
  const { preferenceList, fallbacks } = node.status.place(bucket, key)
  const [first, second, third] = preferenceList.map((name) => cluster.host(name))
  if (!first || !second || !third) return null
  const outsider = fallbacks[0] === undefined ? third : cluster.host(fallbacks[0])
  const mode = MODES[node.getBucket(bucket).settings.conflict]
  const send = (write: Write, host: Host, idempotencyKey: string): Promise<{ readonly type: string }> =>
    write(coordinatorOf(host), { bucket, key, idempotencyKey, timeoutMs: TIMEOUT_MS })
  const flood = async (through: Host): Promise<void> => {
    const { later, window, concurrency = window } = mode
    for (let sent = 0; sent < window; sent += concurrency)
      await Promise.all(Array.from({ length: concurrency }, (_, i) => send(later, through, `later ${sent + i}`)))
  }

  const held = Promise.withResolvers<{ readonly type: string }>()
  const begin = (host: Host): void => held.resolve(send(mode.write, host, 'held'))
  if (hold === 'request' || hold === 'reply') {
    if (hold === 'request') network.cut(outsider.name, first.name)
    else for (const { name } of cluster.hosts) network.cut(first.name, name)
    begin(outsider)
    await held.promise
    await flood(hold === 'reply' && mode === MODES.counter ? first : second)
    network.healAll()
  } else {
    const paused = hold === 'outsider-socket' ? outsider : first
    if (hold === 'started') begin(paused)
    paused.process?.pause(PAUSE_MS)
    if (hold.endsWith('socket')) paused.process?.after(0, () => begin(paused))
    if (hold === 'forwarded') begin(outsider)
    await wait(time, PAUSE_MS / 4)
    await send(mode.write, second, 'held')
    await flood(second)
    while (paused.process?.paused) await wait(time, 50)
  }
  const { type: outcome } = await held.promise
  await wait(time, SETTLE_MS)
  const value = textOf(await coordinatorOf(second).get({ bucket, key, r: 'all', timeoutMs: TIMEOUT_MS }))
  return { outcome, twice: mode.twice.test(value) ? value : null }
}

/** Holds up a write in one of the buckets. Call it once all faults have ended. */
export async function checkHeldUpWrites(
  world: World,
  guarantee: 'G19' | 'G20',
  buckets: readonly string[],
): Promise<void> {
  const { cluster, plan, operations, violations } = world
  // Tight admission control would not let the window turn over in time.
  if (plan.seed % SEEDS_PER_RUN !== 1 || plan.pools) return
  const random = cluster.random.fork('held-up writes')
  const bucket = random.pick(buckets)
  const hold = random.pick(holdsOf(plan.buckets.find(({ name }) => name === bucket)?.settings.conflict))
  const result = await cluster.time.runToCompletion(holdUpWrite(cluster, bucket, 'held-up', hold))
  if (result === null) return
  violations.judges(`${guarantee} held-up writes`)
  tally(operations, `${bucket} write held up (${hold}) ${result.outcome}`)
  if (result.twice)
    violations.add(guarantee, `a write in ${bucket} that was held up (${hold}) applied twice: ${result.twice}`)
}

function coordinatorOf({ serving, front }: Host): Operations {
  invariant(serving && front !== null, 'no node fails while a write is held up')
  return front.operations
}

function textOf(outcome: GetOutcome): string {
  invariant(outcome.type === 'found' || outcome.type === 'not-found', 'a cluster without faults serves a read')
  const versions = outcome.type === 'found' ? outcome.versions : []
  return versions.map(({ content }) => Buffer.from(content?.bytes ?? []).toString()).join()
}
