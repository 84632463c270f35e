// Generators of well-formed frames, for property tests of the codec.

import fc from 'fast-check'
import type { Arbitrary } from 'fast-check'
import { CONDITIONS, OPS, STATUSES } from '../../src/core/atomic/steps.ts'
import { type AtomicReply, type AtomicRequest, USUAL_WRITES } from '../../src/support/protocol/batch-messages.ts'
import type { Frame, Reply, Request } from '../../src/support/protocol/messages.ts'

const binary = fc.uint8Array({ maxLength: 40 })
const uint = fc.nat(0xffffffff)
const amount = fc.oneof(fc.nat(), fc.double({ min: 0, max: Number.MAX_SAFE_INTEGER, noNaN: true }).map(Math.abs))
const label = fc.string({ unit: 'binary', maxLength: 20 }).filter((text) => text.isWellFormed())
const bootstrapping = fc.constantFrom(false, true, 'resyncing' as const)
const bucket = label.filter((text) => text !== '')
const runPosition = { number: fc.nat(), run: bucket, lsn: amount }
const key = fc.oneof(bucket, fc.constant('ключ'.repeat(100)))
const hash = fc.bigInt(0n, 2n ** 64n - 1n).map((value) => value.toString(16).padStart(16, '0'))
const skipped = fc.array(fc.record({ member: bucket, why: label }))
const finding = fc.record(
  {
    code: bucket,
    severity: fc.constantFrom('critical', 'warning', 'info'),
    message: label,
    advice: label,
    members: fc.array(bucket),
    named: fc.record({ bucket, message: label }),
  },
  { requiredKeys: ['code', 'severity', 'message', 'advice', 'members'] },
)
const actorNames = fc.array(fc.record({ actor: hash, member: bucket, number: uint }))
const orNull = <T>(arbitrary: Arbitrary<T>): Arbitrary<T | null> => fc.option(arbitrary, { nil: null })

const whole = fc.maxSafeNat().map((n) => Math.floor(n / 4))
const int64 = fc.bigInt(-(2n ** 63n), 2n ** 63n - 1n)
const content = fc.record({
  contentType: label,
  meta: fc.array(fc.tuple(label, label), { maxLength: 3 }),
  bytes: binary,
})
const atomicAddress = { bucket, key, partition: uint, membersDigest: label, settingsVersion: uint }

const batch = { bucket, membersDigest: label, settingsVersion: amount, keys: fc.array(key), partitions: fc.array(uint) }

const room = fc.record({ dataBytes: amount, freeBytes: amount })
const traced = { traces: fc.array(label) }

const snapshotRead = { nonce: label, bucket }
const snapshotPosition = fc.record({ hash, key: fc.oneof(key, fc.constant('')) })
const markedRecords = {
  ended: orNull(fc.constantFrom('unknown' as const, 'budget' as const, 'generation' as const)),
  isCovered: fc.boolean(),
  records: fc.array(fc.record({ key, ballot: whole, register: orNull(binary) }), { maxLength: 3 }),
  end: orNull(snapshotPosition),
}

const atomicRequest: Arbitrary<AtomicRequest> = fc.oneof(
  fc.record({
    type: fc.constant('prepare' as const),
    ...atomicAddress,
    purpose: fc.constantFrom('read' as const, 'propose' as const, 'sweep' as const),
    ballot: whole,
    known: whole,
  }),
  fc.record({
    type: fc.constant('accept' as const),
    ...atomicAddress,
    ballot: whole,
    after: orNull(whole),
    actor: hash,
    counter: whole,
    addsData: fc.boolean(),
    register: orNull(binary),
  }),
  fc.record({
    type: fc.constant('command' as const),
    ...atomicAddress,
    steps: fc.array(
      fc.record(
        {
          op: fc.constantFrom(...OPS),
          condition: fc.constantFrom(...CONDITIONS),
          versions: fc.array(whole, { maxLength: 3 }),
          content: orNull(content),
          ttlMs: orNull(whole),
          expiresAtMs: orNull(whole),
          by: orNull(int64),
          needsString: fc.constant(true as const),
          combines: fc.integer({ min: 1, max: 256 }),
        },
        { requiredKeys: ['op', 'condition', 'versions', 'content', 'ttlMs', 'expiresAtMs', 'by'] },
      ),
      { maxLength: 3 },
    ),
    token: orNull(
      fc.record(
        {
          id: hash,
          fingerprint: label,
          write: fc.record({ client: hash, number: fc.integer({ min: 9, max: 2 ** 31 - 1 }), floor: fc.nat(9) }),
        },
        { requiredKeys: ['id', 'fingerprint'] },
      ),
    ),
    ageMs: whole,
  }),
)

const atomicReply: Arbitrary<AtomicReply> = fc.oneof(
  fc.record({
    type: fc.constant('prepare' as const),
    isGranted: fc.boolean(),
    highest: whole,
    ballot: whole,
    isVote: fc.boolean(),
    register: orNull(binary),
  }),
  fc.record({ type: fc.constant('accept' as const), isGranted: fc.boolean(), highest: whole, durable: fc.boolean() }),
  fc.record({
    type: fc.constant('command' as const),
    verdict: fc.constantFrom('done' as const, 'too-old' as const, 'no-quorum' as const, 'locked' as const),
    mayApply: fc.boolean(),
    results: fc.array(
      fc.record({
        status: fc.constantFrom(...STATUSES),
        existed: fc.boolean(),
        revision: whole,
        version: whole,
        writtenAtMs: whole,
        expiresAtMs: orNull(whole),
        content: orNull(content),
        sum: orNull(int64),
      }),
      { maxLength: 3 },
    ),
    answers: fc.array(fc.record({ node: label, answer: label }), { maxLength: 3 }),
    granted: uint,
    durable: uint,
  }),
)

const turnRequest = fc.record({ timestamp: amount, holdMs: uint, waitMs: uint })

const request: Arbitrary<Request> = fc.oneof(
  fc
    .record({
      type: fc.constant('write' as const),
      bucket,
      key,
      partition: uint,
      intent: fc.constantFrom('client' as const, 'repair' as const, 'handoff' as const),
      keyState: binary,
      hintFor: orNull(label),
      durable: fc.boolean(),
      membersDigest: label,
      settingsVersion: amount,
    })
    .chain((write) =>
      fc.oneof(
        fc.constant(write),
        binary.map((mergedAway) => ({ ...write, mergedAway })),
        fc.constant({ ...write, relaxesLimits: true }),
        amount.map((turn) => ({ ...write, turn })),
      ),
    ),
  fc
    .record({
      type: fc.constant('read' as const),
      bucket,
      key,
      partition: uint,
      expectDigest: orNull(label),
      mustInclude: orNull(binary),
      fallback: fc.boolean(),
      membersDigest: label,
      settingsVersion: amount,
    })
    .chain((read) =>
      fc.oneof(
        fc.constant(read),
        turnRequest.map((turn) => ({ ...read, turn })),
      ),
    ),
  fc.record({
    type: fc.constant('end-turns' as const),
    turns: fc.array(fc.record({ bucket, key, timestamp: amount })),
  }),
  fc.record({ type: fc.constant('turn-outcome' as const), token: label }),
  fc.record({
    type: fc.constant('list' as const),
    bucket,
    partition: uint,
    prefix: label,
    after: orNull(fc.record({ hash, key })),
    limit: uint,
    membersDigest: label,
    settingsVersion: uint,
  }),
  fc.record({
    type: fc.constant('scan' as const),
    bucket,
    partitions: fc.array(uint, { maxLength: 20 }),
    prefix: label,
    after: orNull(fc.record({ hash, key })),
    limit: uint,
    membersDigest: label,
    settingsVersion: uint,
  }),
  fc.record({
    type: fc.constant('scan' as const),
    bucket,
    partitions: fc.array(uint, { maxLength: 20 }),
    prefix: label,
    after: orNull(fc.record({ hash, key })),
    limit: uint,
    membersDigest: label,
    settingsVersion: uint,
    range: fc.record({ start: label, end: orNull(key), isDescending: fc.boolean() }),
  }),
  fc.record({ type: fc.constant('watch' as const), subjects: fc.array(fc.record({ bucket, key })), leaseMs: uint }),
  fc.record({
    type: fc.constant('cursor' as const),
    name: label,
    save: orNull(fc.record({ bytes: binary, savedAtMs: whole, untilMs: whole, isShared: fc.boolean() })),
    wantsBytes: fc.boolean(),
  }),
  fc.record({
    type: fc.constant('nudge' as const),
    subjects: fc.array(fc.record({ bucket, key, isPrefix: fc.constant(true) })),
  }),
  fc.record({
    type: fc.constant('clocks' as const),
    bucket,
    series: label,
    since: uint,
    membersDigest: label,
    settingsVersion: uint,
  }),
  fc.record({
    type: fc.constant('clocks' as const),
    bucket,
    series: label,
    since: uint,
    membersDigest: label,
    settingsVersion: uint,
    wantsRuns: fc.constant(true),
  }),
  fc.record({ type: fc.constant('nudge' as const), subjects: fc.array(fc.record({ bucket, key: label })) }),
  fc.record({
    type: fc.constant('changes' as const),
    bucket,
    prefix: label,
    positions: fc.array(fc.record({ partition: uint, seen: orNull(binary), after: label })),
    limit: uint,
    membersDigest: label,
    settingsVersion: uint,
  }),
  fc.record({ type: fc.constant('members' as const), table: binary }),
  fc.record({ type: fc.constant('settings' as const), settings: binary }),
  fc.record({ type: fc.constant('compare' as const), digest: label, entries: orNull(binary), syncDigest: label }),
  fc.record({
    type: fc.constant('exchange' as const),
    partition: uint,
    clock: binary,
    bootstrapping: fc.boolean(),
    syncId: label,
    cursor: orNull(binary),
    bytesMax: uint,
    leaves: orNull(fc.array(uint, { maxLength: 20 })),
    syncDigest: label,
  }),
  fc.record({
    type: fc.constant('tree' as const),
    partition: uint,
    level: uint,
    nodes: fc.array(uint, { maxLength: 20 }),
  }),
  fc.record({ type: fc.constant('handoff' as const), pendingBytes: amount }),
  fc.record({ type: fc.constant('progress' as const) }),
  fc.record({ type: fc.constant('placements' as const) }),
  fc.record({ type: fc.constant('stalls' as const) }),
  fc.record({ type: fc.constant('tokens' as const) }),
  fc.record({
    type: fc.constant('repair-switches' as const),
    handoff: fc.boolean(),
    antiEntropy: fc.boolean(),
    setAtMs: amount,
  }),
  fc.record(
    {
      type: fc.constant('absence' as const),
      members: fc.array(bucket),
      sync: fc.boolean(),
      withSizes: fc.constant(true),
    },
    { requiredKeys: ['type', 'members', 'sync'] },
  ),
  fc.record({
    type: fc.constant('removals' as const),
    removals: fc.array(
      fc.record({
        host: bucket,
        members: fc.array(bucket),
        state: fc.constantFrom('waiting', 'blocked', 'removing'),
        remainingMs: amount,
        obstacle: orNull(label),
      }),
      { maxLength: 3 },
    ),
  }),
  fc.record({
    type: fc.constant('sentinel' as const),
    ...{ host: label, respPort: uint, sentinelPort: uint, isMaster: fc.boolean(), wasAsked: fc.boolean() },
  }),
  fc.record({ type: fc.constant('uses' as const), bucket: fc.constant('pages'), uses: binary }),
  fc.record({ type: fc.constant('rates' as const) }),
  fc.record({ type: fc.constant('callers' as const) }),
  fc.record({ type: fc.constant('size' as const), bucket }),
  fc.record({ type: fc.constant('hint-targets' as const), bucket }),
  fc.record({
    type: fc.constant('partition-clocks' as const),
    partitions: fc.array(fc.nat(), { maxLength: 3 }),
    membersDigest: label,
  }),
  fc.record({ type: fc.constant('script' as const), action: fc.constantFrom('add', 'find', 'flush'), bytes: binary }),
  fc.record({ type: fc.constant('floor' as const), bucket: orNull(bucket), floor: orNull(whole) }),
  fc.record({ type: fc.constant('vitals' as const), withRefused: fc.constant(true) }, { requiredKeys: ['type'] }),
  fc.record({ type: fc.constant('read-batch' as const), ...batch, expectDigests: fc.array(orNull(label)) }),
  fc
    .record({
      type: fc.constant('read-batch' as const),
      ...batch,
      expectDigests: fc.array(orNull(label)),
      extension: fc.record({ ...traced, expectDots: binary, isPaxosRead: fc.boolean() }),
    })
    .chain((reads) =>
      fc.oneof(
        fc.constant(reads),
        fc.array(orNull(turnRequest)).map((turns) => ({ ...reads, turns })),
      ),
    ),
  fc.record({
    type: fc.constant('write-batch' as const),
    ...batch,
    durable: fc.boolean(),
    keyStates: fc.array(binary),
  }),
  fc
    .record({
      type: fc.constant('write-batch' as const),
      ...batch,
      durable: fc.boolean(),
      keyStates: fc.array(binary),
      extension: fc.record(traced),
    })
    .chain((writes) =>
      fc.oneof(
        fc.constant(writes),
        fc.array(orNull(amount)).map((turns) => ({ ...writes, turns })),
      ),
    ),
  fc.record({
    type: fc.constant('lease' as const),
    bucket,
    key,
    partition: uint,
    action: fc.constantFrom('hold' as const, 'check' as const),
    id: amount,
    leaseMs: uint,
    writeTimestamp: orNull(amount),
  }),
  fc.record({ type: fc.constant('buckets' as const) }),
  fc.record({
    type: fc.constant('counter-survey' as const),
    bucket,
    key: bucket,
    membersDigest: hash,
    ringVersion: fc.nat(),
  }),
  fc.record({
    type: fc.constant('increment' as const),
    bucket,
    key: bucket,
    membersDigest: hash,
    settingsVersion: whole,
    by: fc.bigInt(-(2n ** 63n), 2n ** 63n),
    idempotencyKey: orNull(hash),
    retryAgeMs: orNull(whole),
    r: orNull(fc.constantFrom(2, 'all' as const)),
    w: orNull(fc.constantFrom(1, 'quorum' as const)),
    sloppy: orNull(fc.boolean()),
    explain: fc.boolean(),
    hasTtl: fc.boolean(),
    ttlMs: orNull(whole),
    expiresAtMs: orNull(whole),
    condition: orNull(fc.constantFrom('match' as const, 'none' as const)),
    etags: orNull(fc.array(hash)),
  }),
  fc.record({ type: fc.constant('probe' as const), member: bucket }),
  fc.record({ type: fc.constant('attempt' as const), attempt: label }),
  fc.record({ type: fc.constant('level' as const), storage: label }),
  fc.record({ type: fc.constant('cancel' as const), member: bucket, serial: fc.nat() }),
  fc.record({ type: fc.constant('removal-notes' as const) }),
  fc.record({ type: fc.constant('lower-quorums' as const) }),
  fc.record({ type: fc.constant('lowest-w' as const) }),
  fc.record({ type: fc.constant('actor-names' as const), announced: actorNames, wanted: fc.array(hash) }),
  fc.record({
    type: fc.constant('snapshot-hold' as const),
    nonce: label,
    membersDigest: label,
    buckets: fc.array(fc.record({ bucket, settingsVersion: amount }), { maxLength: 3 }),
  }),
  fc.record({
    type: fc.constant('snapshot-take' as const),
    membersDigest: label,
    buckets: fc.array(bucket, { maxLength: 3 }),
    waitMs: fc.nat(),
  }),
  fc.record({ type: fc.constant('snapshot-resume' as const), nonce: label, mark: whole }),
  fc.record({ type: fc.constant('snapshot-release' as const), nonce: label }),
  fc.record({ type: fc.constant('snapshot-coverage' as const), nonce: label }),
  fc.record({ type: fc.constant('snapshot-get' as const), ...snapshotRead, key }),
  fc.record({
    type: fc.constant('snapshot-scan' as const),
    ...snapshotRead,
    prefix: label,
    after: snapshotPosition,
    lastPartition: fc.nat(),
    limit: fc.nat(),
  }),
  fc.record({
    type: fc.constant('verdicts' as const),
    verdicts: fc.array(
      fc.record({ member: bucket, storage: bucket, ...runPosition, isLengthTrusted: fc.boolean(), revision: fc.nat() }),
    ),
  }),
  fc.record({
    type: fc.constant('losses' as const),
    isDamaged: fc.boolean(),
    losses: fc.array(
      fc.record({
        id: bucket,
        member: bucket,
        foundAtMs: fc.nat(),
        partitions: binary,
        settledPartitions: binary,
        isSettled: fc.boolean(),
      }),
    ),
  }),
  fc.record({
    type: fc.constant('loss-table' as const),
    isDamaged: fc.boolean(),
    losses: fc.array(
      fc.record({
        id: bucket,
        member: bucket,
        foundAtMs: fc.nat(),
        partitions: binary,
        settledPartitions: binary,
        isSettled: fc.boolean(),
        cause: fc.constantFrom('damage', 'lost-disk', 'removal'),
        newerBuckets: fc.array(bucket),
      }),
    ),
  }),
  fc.record({ type: fc.constant('compaction' as const), id: hash, step: fc.nat(), skipped }),
  fc.record({ type: fc.constant('intent' as const), id: fc.nat(), subjects: fc.array(label, { maxLength: 3 }) }),
  { arbitrary: atomicRequest, weight: 3 },
  fc.record({
    type: fc.constant('atomic-batch' as const),
    requests: fc.array(atomicRequest, { maxLength: 5 }),
    extension: fc.record(traced),
  }),
)

const reply: Arbitrary<Reply> = fc.oneof(
  fc.record({
    type: fc.constant('write' as const),
    outcome: fc.constantFrom('stored' as const, 'already' as const, 'hinted' as const),
    durable: fc.boolean(),
    hadLiveValue: fc.boolean(),
    siblings: uint,
    context: orNull(binary),
    refusedDots: orNull(binary),
    bootstrapping,
  }),
  fc.record({
    type: fc.constant('read' as const),
    digest: label,
    keyState: orNull(binary),
    missing: orNull(binary),
    bootstrapping,
    predatesMove: fc.boolean(),
  }),
  fc.record({
    type: fc.constant('list' as const),
    bootstrapping,
    keys: fc.array(fc.record({ hash, key, digest: label, live: orNull(fc.boolean()) }), { maxLength: 20 }),
    more: fc.boolean(),
  }),
  fc.record({
    type: fc.constant('scan' as const),
    keys: fc.constant([]),
    end: orNull(fc.record({ hash, key })),
    bootstrapping: fc.array(uint, { maxLength: 20 }),
    resyncing: fc.array(uint, { maxLength: 20 }),
    counts: fc.array(fc.record({ partition: uint, live: orNull(uint), digest: whole }), { maxLength: 20 }),
  }),
  fc.record({
    type: fc.constant('scan' as const),
    keys: fc.array(fc.record({ hash, key, digest: label, live: orNull(fc.boolean()) }), { maxLength: 20 }),
    end: orNull(fc.record({ hash, key })),
    bootstrapping: fc.array(uint, { maxLength: 20 }),
    resyncing: fc.array(uint, { maxLength: 20 }),
  }),
  fc.record({ type: fc.constant('members' as const), table: binary }),
  fc.record({ type: fc.constant('settings' as const), settings: binary }),
  fc.record({ type: fc.constant('compare' as const), equal: fc.boolean(), differing: orNull(binary) }),
  fc.record({
    type: fc.constant('exchange' as const),
    syncId: label,
    records: fc.array(fc.record({ bucket, key, keyState: binary }), { maxLength: 20 }),
    next: orNull(binary),
    clock: orNull(binary),
    root: orNull(label),
    bootstrapping: fc.boolean(),
  }),
  fc.record(
    {
      type: fc.constant('exchange' as const),
      syncId: label,
      records: fc.constant([]),
      next: orNull(binary),
      clock: orNull(binary),
      root: orNull(label),
      bootstrapping: fc.boolean(),
      evicted: binary,
      floors: binary,
      packed: binary,
      load: fc.record({ percent: uint }),
    },
    { requiredKeys: ['type', 'syncId', 'records', 'next', 'clock', 'root', 'bootstrapping'] },
  ),
  fc.record({ type: fc.constant('watch' as const), areNew: fc.array(fc.boolean()) }),
  fc.record({ type: fc.constant('cursor' as const), untilMs: whole, bytes: orNull(binary) }),
  fc.record({ type: fc.constant('nudge' as const) }),
  fc.record({
    type: fc.constant('clocks' as const),
    series: label,
    sequence: uint,
    changed: fc.array(fc.record({ partition: uint, clock: orNull(binary) })),
  }),
  fc.record({
    type: fc.constant('clocks' as const),
    series: label,
    sequence: uint,
    changed: fc.constant([]),
    runs: fc.array(fc.record({ number: uint, run: fc.constant('0123456789abcdef'), lsn: uint })),
  }),
  fc.record({
    type: fc.constant('changes' as const),
    examined: uint,
    changed: fc.array(
      fc.record({
        partition: uint,
        clock: binary,
        keys: fc.array(fc.record({ key, dots: binary, revision: whole, isLive: fc.boolean() }), { maxLength: 3 }),
        isComplete: fc.boolean(),
      }),
      { maxLength: 3 },
    ),
    unavailable: fc.array(uint),
    isExpired: fc.boolean(),
  }),
  fc.record({ type: fc.constant('tree' as const), digests: fc.array(label, { maxLength: 20 }) }),
  fc.record({ type: fc.constant('handoff' as const), bytesGranted: amount }),
  fc.record({ type: fc.constant('script' as const), source: orNull(binary) }),
  fc.record({ type: fc.constant('floor' as const), highest: whole, isKnown: fc.boolean(), isRebuilding: fc.boolean() }),
  fc.record({ type: fc.constant('attempt' as const), isRunning: fc.boolean() }),
  fc.record({ type: fc.constant('level' as const), level: orNull(uint) }),
  fc.record({
    type: fc.constant('probe' as const),
    storage: orNull(label),
    bootstrapping: fc.boolean(),
    resyncing: fc.boolean(),
  }),
  fc.record({ type: fc.constant('intent' as const), others: fc.array(label, { maxLength: 3 }) }),
  fc.record({ type: fc.constant('tokens' as const), digest: orNull(label), isStale: fc.boolean() }),
  fc.record({ type: fc.constant('hint-targets' as const), targets: fc.subarray(['node-0', 'node-1']) }),
  fc.record({ type: fc.constant('partition-clocks' as const), clocks: fc.array(orNull(binary), { maxLength: 3 }) }),
  fc.record({ type: fc.constant('size' as const), keys: amount, bytes: amount, partitions: fc.nat() }),
  fc.record({
    type: fc.constant('callers' as const),
    callers: fc.array(
      fc.record({
        tokenName: orNull(fc.constant('app')),
        address: orNull(fc.ipV6()),
        bucket,
        operations: amount,
        bytes: amount,
        cost: amount,
      }),
    ),
  }),
  fc.record({
    type: fc.constant('rates' as const),
    keys: fc.array(fc.record({ bucket, key, readsPerSecond: fc.nat().map((n) => n / 4), writesPerSecond: fc.nat() })),
  }),
  fc.record({
    type: fc.constant('vitals' as const),
    vitals: fc.record({
      atMs: amount,
      notReady: orNull(label),
      full: orNull(label),
      keys: amount,
      memory: fc.record({ usedBytes: amount, bytesMax: amount }),
      evictableBytes: amount,
      disk: orNull(fc.record({ usedBytes: amount, bytesMax: amount })),
      unreachable: fc.array(fc.constant('node-1')),
      hints: fc.array(fc.record({ node: fc.constant('node-2'), hints: amount, bytes: amount, oldestMs: amount })),
      repair: fc.record({
        running: fc.boolean(),
        keysRepaired: amount,
        readRepairs: amount,
        oldestSyncMs: orNull(amount),
        error: orNull(label),
      }),
      traffic: fc.record({
        reads: amount,
        writes: amount,
        batches: amount,
        redis: amount,
        failed: amount,
        shed: amount,
        latency: fc.array(amount),
      }),
    }),
    progress: fc.record({ open: amount, done: amount, keys: amount, bytes: amount, leaving: amount }),
  }),
  fc.record({ type: fc.constant('buckets' as const), names: fc.array(bucket), bootstrapping: fc.boolean() }),
  fc.record({ type: fc.constant('uses' as const) }),
  fc.record(
    { type: fc.constant('stalls' as const), warnings: fc.array(label), findings: fc.array(finding) },
    { requiredKeys: ['type', 'warnings'] },
  ),
  fc.record(
    {
      type: fc.constant('absence' as const),
      sizes: fc.array(fc.record({ n: fc.integer({ min: 1, max: 7 }), memory: amount, disk: amount }), { maxLength: 3 }),
      silentMs: amount,
      syncedMs: amount,
      unreachable: fc.array(bucket),
      memory: room,
      disk: orNull(room),
    },
    { requiredKeys: ['type', 'silentMs', 'syncedMs', 'unreachable', 'memory', 'disk'] },
  ),
  fc.record({ type: fc.constant('removals' as const) }),
  fc.record({ type: fc.constant('cancel' as const) }),
  fc.record({ type: fc.constant('verdicts' as const) }),
  fc.record({ type: fc.constant('repair-switches' as const) }),
  fc.record({ type: fc.constant('removal-notes' as const), notes: fc.array(bucket, { maxLength: 3 }) }),
  fc.record({
    type: fc.constant('lowest-w' as const),
    buckets: fc.array(fc.record({ bucket, w: fc.constantFrom(...(['one', 'quorum', 2] as const)) })),
  }),
  fc.record({
    type: fc.constant('lower-quorums' as const),
    quorums: fc.array(
      fc.record({ n: fc.integer({ min: 1, max: 15 }), w: fc.constantFrom(...(['one', 'quorum', 2] as const)) }),
    ),
  }),
  fc.record({ type: fc.constant('sentinel' as const) }),
  fc.record({ type: fc.constant('losses' as const) }),
  fc.record({ type: fc.constant('loss-table' as const) }),
  fc.record({
    type: fc.constant('compaction' as const),
    begun: fc.nat(),
    finished: fc.nat(),
    obstacle: fc.option(label),
    skipped,
    problems: fc.array(label),
    warnings: fc.array(label),
    bytesBefore: fc.nat(),
    bytesAfter: fc.nat(),
    bytesLeft: fc.nat(),
  }),
  fc.record({ type: fc.constant('actor-names' as const), names: actorNames }),
  fc.record({ type: fc.constant('counter-survey' as const), state: orNull(binary) }),
  fc.record({
    type: fc.constant('snapshot-hold' as const),
    refusal: orNull(fc.constantFrom('membership-change' as const, 'too-frequent' as const)),
    mark: whole,
  }),
  fc.record({
    type: fc.constant('snapshot-take' as const),
    id: orNull(
      fc.record({
        nonce: fc.stringMatching(/^[0-9a-f]{24}$/),
        takenAtMs: whole,
        membersDigest: label,
        holders: fc.array(fc.nat(), { maxLength: 3 }),
      }),
    ),
    obstacle: orNull(fc.constantFrom('membership-change' as const, 'bucket-change' as const)),
    members: fc.array(bucket, { maxLength: 3 }),
  }),
  fc.record({ type: fc.constant('snapshot-resume' as const), wasHolding: fc.boolean() }),
  fc.record({ type: fc.constant('snapshot-release' as const) }),
  fc.record({ type: fc.constant('snapshot-coverage' as const), buckets: fc.array(bucket, { maxLength: 3 }) }),
  fc.record({ type: fc.constant('snapshot-get' as const), ...markedRecords }),
  fc.record({ type: fc.constant('snapshot-scan' as const), ...markedRecords }),
  fc.record({
    type: fc.constant('read-batch' as const),
    results: fc.array(
      orNull(fc.oneof(fc.constant(true as const), fc.record({ digest: label, keyState: orNull(binary) }))),
    ),
  }),
  fc.record({
    type: fc.constant('write-batch' as const),
    results: fc.array(
      fc.oneof(
        fc.constant(null),
        fc.nat(USUAL_WRITES.length - 1),
        fc.record({
          outcome: fc.constantFrom('stored' as const, 'already' as const),
          durable: fc.boolean(),
          hadLiveValue: fc.boolean(),
          siblings: uint,
          context: orNull(binary),
          refusedDots: orNull(binary),
          bootstrapping,
        }),
      ),
    ),
  }),
  fc.record({
    type: fc.constant('increment' as const),
    verdict: fc.constantFrom('incremented' as const, 'clock-ahead' as const),
    mayApply: fc.boolean(),
    value: fc.bigInt(-(2n ** 70n), 2n ** 70n),
    etag: orNull(hash),
    expiresAtMs: orNull(whole),
    counts: fc.constant({ required: 2, replied: 2, hinted: 1, durable: 0, guarantee: 'sloppy' as const }),
    replicas: fc.array(fc.record({ node: hash, answer: hash })),
    explain: orNull(
      fc.constant([{ node: 'a', answer: 'stored', role: 'home' as const, versions: [], elapsedMs: 1.5 }]),
    ),
  }),
  { arbitrary: atomicReply, weight: 3 },
  fc.record({ type: fc.constant('atomic-batch' as const), results: fc.array(orNull(atomicReply), { maxLength: 5 }) }),
  fc.record({ type: fc.constant('end-turns' as const) }),
  fc.record({ type: fc.constant('turn-outcome' as const), wasStored: fc.boolean() }),
  fc.record({ type: fc.constant('lease' as const), isTaken: fc.boolean() }),
  fc.record({ type: fc.constant('placements' as const), placements: fc.array(binary, { maxLength: 5 }) }),
  fc.record(
    {
      type: fc.constant('progress' as const),
      open: uint,
      done: uint,
      keys: amount,
      bytes: amount,
      leaving: uint,
      pace: fc.record({ keysPerSecond: amount, bytesPerSecond: amount, secondsLeft: orNull(amount) }),
    },
    { requiredKeys: ['type', 'open', 'done', 'keys', 'bytes', 'leaving'] },
  ),
  fc.record({
    type: fc.constant('refused' as const),
    reason: fc.constantFrom(
      'stale-members' as const,
      'stale-settings' as const,
      'not-home' as const,
      'too-many-siblings' as const,
      'idempotency-mismatch' as const,
      'clock-ahead' as const,
      'hints-full' as const,
      'storage-full' as const,
      'not-serving' as const,
    ),
    correction: orNull(binary),
  }),
)

export const frame: Arbitrary<Frame> = fc.oneof(
  fc.record({
    type: fc.constant('request' as const),
    id: uint,
    budgetMs: amount,
    time: amount,
    trace: orNull(label),
    request,
  }),
  fc.record({ type: fc.constant('reply' as const), id: uint, time: amount, reply }),
  fc.record({
    type: fc.constant('hello' as const),
    version: fc.nat(0xffff),
    name: bucket,
    to: orNull(label),
    storage: bucket,
    peerAddress: label,
    clientAddress: label,
    clusterId: orNull(label),
    clusterName: label,
    nonce: fc.uint8Array({ minLength: 16, maxLength: 64 }),
    table: binary,
    software: orNull(label),
    recovered: orNull(amount),
    featureLevel: fc.nat(0xffff),
    endedRuns: fc.array(fc.record(runPosition), { maxLength: 3 }),
  }),
  fc.record({ type: fc.constant('proof' as const), proof: binary }),
  fc
    .record({
      type: fc.constant('heartbeat' as const),
      sentAt: amount,
      echo: orNull(amount),
      wall: amount,
      time: amount,
      membersDigest: label,
      settingsDigest: label,
      synced: amount,
    })
    .chain((heartbeat) =>
      fc.oneof(
        fc.constant(heartbeat),
        binary.map((gossip) => ({ ...heartbeat, gossip })),
        fc.nat(3).map((slowness) => ({ ...heartbeat, slowness })),
        fc.tuple(binary, fc.nat(3)).map(([gossip, slowness]) => ({ ...heartbeat, gossip, slowness })),
      ),
    ),
  fc.record({
    type: fc.constant('goodbye' as const),
    reason: fc.constantFrom(
      'closing' as const,
      'protocol' as const,
      'wrong-cluster' as const,
      'bad-secret' as const,
      'unknown-member' as const,
      'name-taken' as const,
      'replaced' as const,
      'wrong-peer' as const,
      'duplicate' as const,
      'outdated' as const,
    ),
    detail: label,
  }),
)
