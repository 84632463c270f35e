// Builds operations as their clients observed them, as input for the checkers. Anything that a test leaves out gets a
// typical default.

import { DotSet } from '../../../src/core/causality/dot-set.ts'
import { formatDot } from '../../../src/core/causality/dot.ts'
import type {
  Deleted,
  DeleteOptions,
  ExplainEntry,
  Failure,
  Found,
  GetOptions,
  NotFound,
  PutOptions,
  Receipt,
  Stored,
} from '../../../src/coordinator/operations.ts'
import type { ObservedFailure, ObservedRead, ObservedWrite } from '../../../src/simulator/observed.ts'
import { contentOf, type Scene, seenOf, type Reported } from './scene.ts'

export type Guarantee = Receipt['guarantee']

/** A snapshot of the key's history from when an operation begins. */
export type Begun = Pick<ObservedRead, 'startedAt' | 'strictAtStart' | 'reportedAtStart'>

export function begin(scene: Scene, startedAt: number): Begun {
  return { startedAt, strictAtStart: scene.key.strict.clone(), reportedAtStart: scene.key.reported.clone() }
}

export interface ReadReported {
  readonly shows?: readonly Reported[]
  /**
   * The dots in the returned context, or null for no context. Defaults to the returned versions and what they
   * superseded.
   */
  readonly seen?: DotSet | null
  readonly guarantee?: Guarantee
  readonly receipt?: Partial<Receipt>
  readonly explain?: readonly ExplainEntry[]
  readonly options?: Partial<GetOptions>
  /** The dots in the request's context. */
  readonly including?: DotSet
  readonly begun?: Begun
  readonly startedAt?: number
  readonly endedAt?: number
  readonly host?: string
  readonly bootstrappingAtStart?: ReadonlySet<string>
}

export function readOf(scene: Scene, reported: ReadReported = {}): ObservedRead {
  const { shows = [], guarantee = 'strict', including } = reported
  const begun = reported.begun ?? begin(scene, reported.startedAt ?? 100)
  const seen = reported.seen === undefined ? (shows.length > 0 ? seenOf(...shows) : null) : reported.seen
  const context = seen && { seen, timestamp: 0, tokenTombstones: [] }
  const receipt = receiptOf(scene, guarantee, reported.receipt)
  const explained = reported.explain && { explain: reported.explain }
  const versions = shows.map(({ version }) => version)
  const outcome: Found | NotFound =
    versions.length > 0
      ? {
          ...{ type: 'found', versions, receipt, ...explained },
          context: context ?? { seen: DotSet.empty(), timestamp: 0, tokenTombstones: [] },
          etag: versions.map(({ dot }) => formatDot(dot)).join(),
        }
      : { type: 'not-found', context, receipt, ...explained }
  return {
    ...around(scene, reported.host, begun, reported.endedAt),
    bootstrappingAtStart: reported.bootstrappingAtStart ?? new Set(),
    options: {
      ...{ bucket: scene.key.bucket, key: scene.key.key, timeoutMs: 2500 },
      ...(including && { context: { seen: including, timestamp: 0, tokenTombstones: [] } }),
      ...reported.options,
    },
    outcome,
  }
}

export interface WriteAnswerReported {
  readonly guarantee?: Guarantee
  readonly receipt?: Partial<Receipt>
  readonly explain?: readonly ExplainEntry[]
  readonly options?: Partial<PutOptions>
  /** The dots in the returned context. Defaults to the write and what it superseded. */
  readonly seen?: DotSet
  readonly representation?: readonly Reported[]
  readonly deleted?: boolean
  readonly startedAt?: number
  readonly endedAt?: number
  readonly host?: string
}

export function writeOf(scene: Scene, of: Reported, reported: WriteAnswerReported = {}): ObservedWrite {
  const { version, write } = of
  const context = { seen: reported.seen ?? of.seen, timestamp: version.timestamp, tokenTombstones: [] }
  const common = {
    receipt: receiptOf(scene, reported.guarantee ?? 'strict', reported.receipt),
    ...(reported.explain && { explain: reported.explain }),
    context,
    version: version.dot,
  }
  const outcome: Stored | Deleted = reported.deleted
    ? { type: 'deleted', ...common }
    : {
        ...{ type: 'stored', created: true, siblings: 1, etag: null, ...common },
        ...(reported.representation && { representation: reported.representation.map((one) => one.version) }),
      }
  return {
    ...around(scene, reported.host, begin(scene, reported.startedAt ?? 0), reported.endedAt),
    bootstrappingAtStart: new Set(),
    write,
    options: { ...putOptions(scene, write.id), ...reported.options },
    outcome,
  }
}

export interface FailureReported {
  readonly kind?: ObservedFailure['kind']
  readonly outcome?: Failure
  readonly options?: Partial<PutOptions> | Partial<GetOptions> | Partial<DeleteOptions>
  readonly startedAt?: number
  readonly host?: string
  readonly bootstrappingAtStart?: ReadonlySet<string>
}

export function failureOf(scene: Scene, reported: FailureReported = {}): ObservedFailure {
  const { kind = 'put' } = reported
  return {
    ...around(scene, reported.host, begin(scene, reported.startedAt ?? 10_000), undefined),
    bootstrappingAtStart: reported.bootstrappingAtStart ?? new Set(),
    kind,
    write: null,
    options: { ...putOptions(scene, 'w'), timeoutMs: 2500, ...reported.options },
    outcome: reported.outcome ?? quorumNotMet(scene, kind === 'get' ? 'read' : 'write'),
  }
}

export function quorumNotMet(
  scene: Scene,
  operation: 'read' | 'write',
  replicas: readonly { readonly node: string; readonly answer: string }[] = [],
): Failure {
  const receipt = receiptOf(scene, 'eventual', { replied: 1 })
  return { type: 'quorum-not-met', operation, required: 2, acknowledged: 1, replicas, outcome: 'not-applied', receipt }
}

export function receiptOf(scene: Scene, guarantee: Guarantee, given: Partial<Receipt> = {}): Receipt {
  const n = Math.min(scene.settings.n, scene.world.cluster.hosts.length)
  const majority = Math.floor(n / 2) + 1
  const usual = { n, required: majority, replied: majority, hinted: 0, durable: 0, node: 'node-0', ring: 1 }
  return { ...usual, guarantee, ...given }
}

function putOptions(scene: Scene, id: string): PutOptions {
  const { bucket, key } = scene.key
  return { bucket, key, timeoutMs: 2500, content: contentOf(scene.key, id) }
}

function around(
  scene: Scene,
  host: string | undefined,
  begun: Begun,
  endedAt: number | undefined,
): Begun & Pick<ObservedRead, 'key' | 'client' | 'host' | 'endedAt'> {
  return { ...begun, key: scene.key, client: 'c0', host: host ?? 'node-0', endedAt: endedAt ?? begun.startedAt + 1 }
}
