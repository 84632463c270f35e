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
} from '../../../src/dynamo/coordinator/operations.ts'
import type {
  ObservedFailure,
  ObservedRead,
  ObservedWrite,
} from '../../../src/simulator/evidence/observed-operation.ts'
import { contentOf, type Scene, seenOf, type StagedWrite } from './scene.ts'

export type Guarantee = Receipt['guarantee']

/** A snapshot of the key's history from when an operation begins. */
export type Begun = Pick<ObservedRead, 'startedAt' | 'strictAtStart' | 'reportedAtStart'>

export function begin(scene: Scene, startedAt: number): Begun {
  return { startedAt, strictAtStart: scene.key.strict.clone(), reportedAtStart: scene.key.reported.clone() }
}

export interface ReadSpec {
  readonly shows?: readonly StagedWrite[]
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

export function readOf(scene: Scene, spec: ReadSpec = {}): ObservedRead {
  const { shows = [], guarantee = 'strict', including } = spec
  const begun = spec.begun ?? begin(scene, spec.startedAt ?? 100)
  const seen = spec.seen === undefined ? (shows.length > 0 ? seenOf(...shows) : null) : spec.seen
  const context = seen && { seen, timestamp: 0, tokenTombstones: [] }
  const receipt = receiptOf(scene, guarantee, spec.receipt)
  const explained = spec.explain && { explain: spec.explain }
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
    ...around(scene, spec.host, begun, spec.endedAt),
    bootstrappingAtStart: spec.bootstrappingAtStart ?? new Set(),
    options: {
      ...{ bucket: scene.key.bucket, key: scene.key.key, timeoutMs: 2500 },
      ...(including && { context: { seen: including, timestamp: 0, tokenTombstones: [] } }),
      ...spec.options,
    },
    outcome,
  }
}

export interface WriteAnswerSpec {
  readonly guarantee?: Guarantee
  readonly receipt?: Partial<Receipt>
  readonly explain?: readonly ExplainEntry[]
  readonly options?: Partial<PutOptions>
  /** The dots in the returned context. Defaults to the write and what it superseded. */
  readonly seen?: DotSet
  readonly representation?: readonly StagedWrite[]
  readonly deleted?: boolean
  readonly startedAt?: number
  readonly endedAt?: number
  readonly host?: string
}

export function writeOf(scene: Scene, of: StagedWrite, spec: WriteAnswerSpec = {}): ObservedWrite {
  const { version, write } = of
  const context = { seen: spec.seen ?? of.seen, timestamp: version.timestamp, tokenTombstones: [] }
  const common = {
    receipt: receiptOf(scene, spec.guarantee ?? 'strict', spec.receipt),
    ...(spec.explain && { explain: spec.explain }),
    context,
    version: version.dot,
  }
  const outcome: Stored | Deleted = spec.deleted
    ? { type: 'deleted', ...common }
    : {
        ...{ type: 'stored', created: true, siblings: 1, etag: null, ...common },
        ...(spec.representation && { representation: spec.representation.map((one) => one.version) }),
      }
  return {
    ...around(scene, spec.host, begin(scene, spec.startedAt ?? 0), spec.endedAt),
    bootstrappingAtStart: new Set(),
    write,
    options: { ...putOptions(scene, write.id), ...spec.options },
    outcome,
  }
}

export interface FailureSpec {
  readonly admission?: ObservedFailure['admission']
  readonly kind?: ObservedFailure['kind']
  readonly outcome?: Failure
  readonly options?: Partial<PutOptions> | Partial<GetOptions> | Partial<DeleteOptions>
  readonly startedAt?: number
  readonly host?: string
  readonly bootstrappingAtStart?: ReadonlySet<string>
}

export function failureOf(scene: Scene, spec: FailureSpec = {}): ObservedFailure {
  const { kind = 'put' } = spec
  return {
    ...around(scene, spec.host, begin(scene, spec.startedAt ?? 10_000), undefined),
    bootstrappingAtStart: spec.bootstrappingAtStart ?? new Set(),
    kind,
    admission: spec.admission,
    write: null,
    options: { ...putOptions(scene, 'w'), timeoutMs: 2500, ...spec.options },
    outcome: spec.outcome ?? quorumNotMet(scene, kind === 'get' ? 'read' : 'write'),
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
): Begun & Pick<ObservedRead, 'key' | 'host' | 'endedAt'> {
  return { ...begun, key: scene.key, host: host ?? 'node-0', endedAt: endedAt ?? begun.startedAt + 1 }
}
