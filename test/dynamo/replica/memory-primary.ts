// Fixture for the replica, repair and coordinator tests: primary replicas with in-memory storage and a frozen clock.

import { DotSet } from '../../../src/core/causality/dot-set.ts'
import type { Dot } from '../../../src/core/causality/dot.ts'
import { HybridClock, hybridFromMs } from '../../../src/core/causality/hybrid-clock.ts'
import type { Version } from '../../../src/core/causality/version.ts'
import type { AttemptToken } from '../../../src/core/at-most-once/tokens.ts'
import { type KeyState, writeKeyState } from '../../../src/core/causality/key-state.ts'
import { type BucketSettings, DEFAULT_BUCKET } from '../../../src/core/membership/bucket-settings.ts'
import { epochBoundsIn } from '../../../src/core/membership/actor-epochs.ts'
import type { ClusterView } from '../../../src/core/membership/cluster-view.ts'
import type { KeyName } from '../../../src/core/ring/partition.ts'
import { Ring } from '../../../src/core/ring/ring.ts'
import type { Clock } from '../../../src/support/ports/clock.ts'
import { BootstrapState } from '../../../src/dynamo/replica/bootstrap-state.ts'
import { PartitionIndexes } from '../../../src/dynamo/replica/partition-index.ts'
import { Replica } from '../../../src/dynamo/replica/replica.ts'
import { SeededRandom } from '../../../src/simulator/machines/seeded-random.ts'
import { Storage } from '../../../src/dynamo/storage/storage.ts'
import { VALUE_FORMATS } from '../../../src/server/node/value-formats.ts'
import { SILENT_LOGGER } from '../../../src/support/telemetry/log.ts'

export const PARTITIONS = 4
export const NOW_MS = 1_700_000_000_000

export const STILL_CLOCK: Clock = {
  now: () => NOW_MS,
  monotonic: () => 0,
  after: () => ({ cancel() {} }),
}

/** A frozen clock whose timers fire immediately, so that time-sliced work makes progress. */
export const YIELDING_CLOCK: Clock = {
  ...STILL_CLOCK,
  after: (_delayMs, callback) => {
    const handle = setImmediate(callback)
    return { cancel: () => clearImmediate(handle) }
  },
}

export const A = 'aaaaaaaaaaaaaaaa'
export const B = 'bbbbbbbbbbbbbbbb'

export function version(dot: Dot, text: string | null, token: AttemptToken | null = null): Version {
  const content = text === null ? null : { contentType: 'text/plain', meta: [], bytes: Buffer.from(text) }
  return { dot, timestamp: hybridFromMs(NOW_MS), expiresAtMs: null, token, content }
}

export function write(of: Version, context: DotSet = DotSet.empty()): KeyState {
  return writeKeyState(of, context, [])
}

export interface MemoryPrimary {
  readonly name: string
  storageId: string
  readonly storage: Storage
  readonly bootstrap: BootstrapState
  readonly indexes: PartitionIndexes
  readonly replica: Replica
  readonly clusterView: ClusterView
  /** Merges a key state into this replica only, as a client write. */
  receive(key: KeyName, keyState: KeyState): Promise<void>
  texts(key: KeyName): Promise<string[]>
}

/** Creates primaries that share a ring. A change to one's `storageId` shows in every cluster view. */
export async function memoryPrimaries(
  names: readonly string[],
  settings: { bucket: BucketSettings; version: number } = { bucket: DEFAULT_BUCKET, version: 0 },
  partitions: number = PARTITIONS,
): Promise<MemoryPrimary[]> {
  const ring = Ring.ofInitialLayout(names, partitions)
  const primaries: MemoryPrimary[] = []
  for (const name of names) {
    const storage = await Storage.open({
      disk: null,
      clock: STILL_CLOCK,
      random: new SeededRandom(name),
      logger: SILENT_LOGGER,
      segmentBytesMax: 1 << 20,
      checkpointBytesMin: 1 << 20,
      hintBytesMax: 1 << 20,
      bytesMax: 1 << 30,
    })
    const bootstrap = new BootstrapState(storage)
    const indexes = new PartitionIndexes(storage.memtable, () => partitions)
    const limits = { siblingsMax: 100, siblingBytesMax: 1 << 20, clockBoundMs: 500 }
    const hybrid = new HybridClock()
    const replica = new Replica({
      formats: VALUE_FORMATS,
      storage,
      indexes,
      bootstrap,
      hybrid,
      clock: STILL_CLOCK,
      limits,
      isClockOff: () => false,
    })
    primaries.push({
      name,
      storageId: `storage of ${name}`,
      storage,
      bootstrap,
      indexes,
      replica,
      clusterView: {
        self: name,
        clusterId: 'cluster',
        ring,
        get membersDigest() {
          return primaries.map((primary) => primary.storageId).join()
        },
        get syncDigest() {
          return this.membersDigest
        },
        epochBounds: epochBoundsIn(1),
        isStreaming: false,
        participants: names,
        storageOf: (member) => primaries.find((primary) => primary.name === member)?.storageId,
        settingsOf: () => ({ settings: settings.bucket, version: settings.version }),
      },
      receive: async (key, keyState) => {
        const options = { intent: 'client', conflict: 'siblings', durable: false, returnContext: true } as const
        const result = await replica.write(key, keyState, options)
        if (result.type === 'refused') throw new Error(result.reason)
      },
      texts: async (key) => {
        const { keyState } = await replica.localRead(key, false)
        return (keyState?.versions ?? []).flatMap(({ content }) =>
          content ? [Buffer.from(content.bytes).toString()] : [],
        )
      },
    })
  }
  return primaries
}

/** The name of key `k<number>` in bucket `b`, with its correct partition. */
export function keyIn(clusterView: ClusterView, number: number): KeyName {
  const key = `k${number}`
  return { partition: clusterView.ring.partitionIdOf('b', key, 3), bucket: 'b', key }
}
