// Deliberate bugs that the simulator's checkers must catch. The names are values of `simulate --mutant`, so they do not
// change.

import { ATOMIC_MUTANTS } from './atomic.ts'
import { BUCKET_MUTANTS } from './buckets.ts'
import { edit, fault, heldUpWrite, type Mutant } from './mutant.ts'
import { OPERATOR_MUTANTS } from './operator.ts'
import { REFUSAL_MUTANTS } from './refusals.ts'
import { RETRY_MUTANTS } from './retries.ts'
import { SNAPSHOT_MUTANTS } from './snapshots.ts'
import { TRANSACTION_MUTANTS } from './transactions.ts'
import { VALUE_MUTANTS } from './values.ts'
import { WATCH_MUTANTS } from './watch.ts'

export const MUTANTS: readonly Mutant[] = [
  {
    name: 'last-write-wins',
    guarantee: 'G1, G2',
    edits: [edit('core/causality/key-state.ts', 'if (MERGE_POLICIES[conflict].ordersByTimestamp)', 'if (conflict)')],
  },
  {
    name: 'broken-invariant-in-background',
    guarantee: 'crash',
    edits: [
      edit(
        'dynamo/repair/tombstone-gc.ts',
        '    return passed\n',
        "    return passed.then(() => invariant(false, 'mutant'))\n",
      ),
    ],
  },
  {
    name: 'type-error-in-handler',
    guarantee: 'crash',
    edits: [
      edit(
        'dynamo/replica/peer-handlers.ts',
        "'scan', async (_from, request, budgetMs) => {",
        "'scan', async (_from, request, budgetMs) => { if (request.after !== null) throw new TypeError('mutant')",
      ),
    ],
  },
  {
    name: 'removal-ignores-rebuild',
    guarantee: 'G1, G9',
    edits: [edit('server/node/membership/change-guard.ts', ' || reply.bootstrapping)', ')')],
  },
  {
    name: 'coalesced-read-joins-older-fan-out',
    guarantee: 'G9, G4',
    edits: [
      edit(
        'extensions/cache/read-coalescer.ts',
        '      lane.queued.push(caller)\n',
        '      if (!options.context && lane.inFlight.length > 0) return void lane.inFlight.push(caller)\n      lane.queued.push(caller)\n',
      ),
      edit(
        'extensions/cache/read-coalescer.ts',
        'for (const group of byDeadline(callers, startedAt)) {',
        'for (const group of [callers]) {',
      ),
      edit(
        'extensions/cache/read-coalescer.ts',
        'if (lane.inFlight !== callers) return\n',
        'if (lane.inFlight !== callers) return\n      lane.inFlight = []\n',
      ),
    ],
  },
  {
    name: 'crashed-replica-counts-as-strict',
    guarantee: 'G9, G4, G18',
    needs: fault('forgetful-quorum'),
    edits: [edit('dynamo/replica/replica-service.ts', 'this.#deps.isResyncing?.(partition) === true', 'false')],
  },
  {
    name: 'fast-path-ignores-disagreement',
    guarantee: 'G9',
    edits: [
      edit('dynamo/coordinator/read/fast-read.ts', '!reply.same && !sameVersions(theirs, agreed)', 'false'),
      edit('dynamo/coordinator/read/fast-read.ts', 'sameVersions(this.keyState ?? EMPTY_KEY_STATE, theirs)', 'true'),
    ],
  },
  {
    name: 'listing-ignores-digest',
    guarantee: 'listing',
    needs: ({ buckets }) => buckets.some(({ settings }) => settings.conflict === 'siblings' && settings.r !== 'one'),
    edits: [edit('dynamo/coordinator/listing/candidates.ts', 'known.digest === digest && ', '')],
  },
  {
    name: 'batch-acknowledged-before-fsync',
    guarantee: 'G1, G7',
    edits: [
      edit('dynamo/replica/replica-service.ts', '{ durable: isDurable, budgetMs }', '{ durable: false, budgetMs }'),
    ],
  },
  {
    name: 'local-cache-outlives-write',
    guarantee: 'G7',
    edits: [
      edit('extensions/cache/hot-keys.ts', 'if (!this.#cache.isIdle) this.#cache.drop(idOf(optionsAt(call, at)))', ''),
    ],
  },
  {
    name: 'all-reads-left-to-the-transfer',
    guarantee: 'G9, G12',
    needs: fault('split-minds'),
    edits: [edit('dynamo/replica/bootstrap-state.ts', 'lsn <= this.#lastBeforeMove && ', '')],
  },
  {
    name: 'pending-primaries-ignored',
    guarantee: 'G1, G7, G9',
    needs: fault('split-minds'),
    edits: [
      edit(
        'dynamo/coordinator/plan.ts',
        'writeTargets: ring.primaries(partition),',
        'writeTargets: ring.hasJoiningNodes && !ring.pending?.isRead ? primaries : ring.primaries(partition),',
      ),
      edit(
        'dynamo/coordinator/plan.ts',
        'others: others && otherPrimaries(others, options, settings),',
        'others: ring.hasJoiningNodes && !ring.pending?.isRead ? null : others && otherPrimaries(others, options, settings),',
      ),
    ],
  },
  {
    name: 'dropped-before-handed-over',
    guarantee: 'G1, G9, G12',
    edits: [
      edit(
        'dynamo/repair/partition-handoff.ts',
        '!ring.isPrimary(partition, self)',
        '!ring.isPrimary(partition, self) || ring.isGoing(self)',
      ),
    ],
  },
  {
    name: 'placement-retired-before-others-know',
    guarantee: 'G1, G9, G12',
    needs: fault('split-minds'),
    edits: [
      edit(
        'core/membership/transitions.ts',
        "this.step === 'cutover' && all('saw-cutover')",
        "this.step === 'cutover'",
      ),
    ],
  },
  {
    name: 'no-write-back',
    // The receipt claims a write-back that did not happen.
    guarantee: 'G7, G9',
    edits: [
      edit(
        'dynamo/coordinator/read/write-back.ts',
        '  const answered = repairUntil(deps, plan, keyState, { first: members }, (answers) => isEnough(soFar(answers)))\n  return answered.then(soFar)',
        '  void repairUntil(deps, plan, keyState, { first: members }, () => false)\n  return { holding: needed, refused: [] }',
      ),
    ],
  },
  {
    name: 'context-dropped-on-put',
    guarantee: 'G2, G6',
    edits: [
      edit(
        'dynamo/coordinator/write/new-version.ts',
        'writeKeyState(version, context.seen, context.tokenTombstones)',
        'writeKeyState(version, content ? context.seen.subtract(context.seen) : context.seen, content ? [] : context.tokenTombstones)',
      ),
    ],
  },
  {
    name: 'delete-supersedes-what-nobody-saw',
    guarantee: 'G2',
    edits: [
      edit(
        'dynamo/coordinator/key-coordinator.ts',
        'context: given ?? contextOf(found.keyState)',
        'context: contextOf(found.keyState)',
      ),
    ],
  },
  {
    name: 'touch-takes-a-new-timestamp',
    guarantee: 'G4, G9, G15',
    edits: [
      edit('core/causality/touch.ts', 'timestamp: held.timestamp,', 'timestamp: Math.max(time, held.timestamp),'),
      edit('dynamo/replica/write-limits.ts', 'compareOrigins(held, touch) >= 0', 'compareOrigins(held, held) >= 0'),
    ],
  },
  {
    name: 'touch-accepted-without-its-value',
    guarantee: 'G4, G9, G15',
    edits: [edit('dynamo/replica/write-limits.ts', 'if (arriving?.touch && ', 'if (arriving?.touch === null && ')],
  },
  {
    name: 'read-does-not-name-what-it-shows',
    guarantee: 'G6',
    edits: [
      edit(
        'dynamo/coordinator/answers.ts',
        "= { type: 'found', versions, context, etag",
        "= { type: 'found', versions, context: { ...context, seen: DotSet.empty() }, etag",
      ),
    ],
  },
  {
    name: 'empty-fallback-counts',
    guarantee: 'G7',
    edits: [
      edit(
        'core/quorum/read-tally.ts',
        'if (fallbackCount > 0 && tally.params.sloppy && live) {',
        'if (fallbackCount > 0 && tally.params.sloppy) {',
      ),
    ],
  },
  {
    name: 'admission-keeps-failed-operations',
    guarantee: 'G14',
    edits: [
      edit(
        'server/service/intake.ts',
        'MethodRules<Method>\n    this.#release?.()',
        "MethodRules<Method>\n    if (outcome.type !== 'quorum-not-met') this.#release?.()",
      ),
    ],
  },
  {
    name: 'reads-never-hedge',
    guarantee: 'G11',
    edits: [
      edit(
        'dynamo/coordinator/read/read-round.ts',
        "this.#state = 'hedged'",
        "if (this.#state !== 'reading-own') this.#state = 'hedged'; if (this.open) return",
      ),
    ],
  },
  {
    name: 'nobody-stands-in',
    guarantee: 'G11',
    edits: [
      edit(
        'dynamo/coordinator/write/write-fallbacks.ts',
        'if (!sloppy || this.#byPrimary.has(primary)',
        'if (true || this.#byPrimary.has(primary)',
      ),
    ],
  },
  {
    name: 'hint-forgotten-when-sent',
    guarantee: 'G1, G5',
    edits: [
      edit(
        'dynamo/repair/hint-delivery.ts',
        '    if (!(await send(hint, budgetMs))) {\n',
        '    this.#deps.storage.hints.remove(hint)\n    if (!(await send(hint, budgetMs))) {\n',
      ),
    ],
  },
  {
    name: 'acknowledged-before-sync',
    guarantee: 'G1',
    edits: [
      edit(
        'dynamo/replica/replica.ts',
        'return mustWait && !this.#storage.isSynced(lsn) ? this.waits.synced(lsn, result, options.budgetMs) : result',
        'return result',
      ),
    ],
  },
  {
    name: 'merkle-leaf-skipped',
    guarantee: 'G5',
    needs: fault('lost-record'),
    edits: [
      edit(
        'core/merkle/diff.ts',
        "return { type: 'done', leaves: differing }",
        "return { type: 'done', leaves: differing.slice(1) }",
      ),
    ],
  },
  {
    name: 'merge-drops-a-sibling',
    guarantee: 'G1',
    edits: [
      edit(
        'core/causality/key-state.ts',
        'if (survivors.length > 1) survivors.sort(',
        'if (survivors.length > 2) survivors.pop()\n  if (survivors.length > 1) survivors.sort(',
      ),
    ],
  },
  {
    name: 'acknowledged-at-w-minus-1',
    guarantee: 'G1, G7',
    edits: [
      edit(
        'core/quorum/write-tally.ts',
        'if (counts.acknowledged >= tally.params.required) return',
        'if (counts.acknowledged >= Math.max(1, tally.params.required - 1)) return',
      ),
      edit(
        'dynamo/coordinator/write/acknowledgements.ts',
        '#required = quorum.w',
        '#required = Math.max(1, quorum.w - 1)',
      ),
    ],
  },
  {
    name: 'deletion-collected-without-proof',
    guarantee: 'G4',
    edits: [
      edit(
        'core/causality/record-pruning.ts',
        '  if (!contextOf(record, clock).isSubsetOf(stable)) return record\n',
        '',
      ),
      edit('dynamo/replica/pruning.ts', '  if (kept !== record) assertProvedSafe(record, given)\n', ''),
    ],
  },
  {
    name: 'hint-counts-as-strict',
    // The edits of `answers.ts` keep the receipt's counts from revealing the bug.
    guarantee: 'G7, G9',
    edits: [
      edit(
        'core/quorum/guarantee.ts',
        "  if (facts.fallbackCount > 0) return 'sloppy'\n  const overlaps = facts.requestW",
        '  facts = { ...facts, primariesHolding: facts.primariesHolding + facts.fallbackCount }\n  const overlaps = facts.requestW',
      ),
      edit(
        'dynamo/coordinator/answers.ts',
        'replied: counts.primaries,\n      hinted: 0',
        'replied: counts.acknowledged, hinted: 0',
      ),
      edit('dynamo/coordinator/answers.ts', 'counts.fallbackCount === 0', "guarantee !== 'sloppy'"),
    ],
  },
  {
    name: 'filling-replica-counts',
    guarantee: 'G7, G9',
    needs: fault('wipe', 'bit-rot'),
    edits: [
      edit('core/quorum/read-tally.ts', "return event.bootstrapping ? 'filling' : 'complete'", "return 'complete'"),
      edit('dynamo/coordinator/read/read-round.ts', '    if (answer.bootstrapping) return\n', ''),
      edit('dynamo/coordinator/read/read-round.ts', 'invariant(!answer.bootstrapping,', 'invariant(true,'),
    ],
  },
  {
    name: 'duplicate-reply-counts-twice',
    // The link and the tally each drop duplicates, so both must be broken. An assertion may notice the duplicate first.
    guarantee: 'G1, G7, crash',
    needs: fault('duplicates', 'lossy-network'),
    edits: [
      edit(
        'dynamo/link/in-flight.ts',
        '    if (waiting === undefined) return true\n',
        "    if (waiting === undefined) { if (reply.type === 'write') this.old?.get(id)?.done({ reply, storage, time }); return true }\n    if (reply.type === 'write') (this.old ??= new Map()).set(id, waiting)\n",
      ),
      edit(
        'core/quorum/write-tally.ts',
        'const index = indexOf(tally, event.replica)',
        "const at = indexOf(tally, event.replica)\n  const index = event.type === 'acknowledged' && tally.replicas[at]?.state === 'acknowledged' ? -1 : at",
      ),
    ],
  },
  {
    name: 'read-error-becomes-not-found',
    guarantee: 'G13, G1',
    edits: [edit('dynamo/storage/wal/wal-reader.ts', 'of reader.unreadable)', 'of [])')],
  },
  {
    name: 'failed-answer-becomes-not-found',
    guarantee: 'G9, G13',
    edits: [
      edit(
        'dynamo/coordinator/read/read-round.ts',
        "    if (answer.type !== 'answered') {\n",
        "    if (answer.type === 'failed') answer = { type: 'answered', keyState: null, same: false, missing: NOTHING_MISSING, bootstrapping: false, predatesMove: false, time: 0 }\n    if (answer.type !== 'answered') {\n",
      ),
    ],
  },
  {
    name: 'mid-log-damage-taken-for-a-torn-tail',
    guarantee: 'G13, G1',
    edits: [
      edit(
        'dynamo/storage/wal/wal-reader.ts',
        '      isFirstFrame = false\n',
        '      if (tailOffset >= 0) return\n      isFirstFrame = false\n',
      ),
      edit(
        'dynamo/storage/wal/wal-reader.ts',
        '      tailOffset = gap.offset\n',
        '      if (tailOffset < 0) tailOffset = gap.offset\n',
      ),
    ],
  },
  {
    name: 'gap-in-the-log-overlooked',
    guarantee: 'G13, G1',
    edits: [edit('dynamo/storage/wal/wal-reader.ts', 'position.nextBatch > 0 && batch > position.nextBatch', 'false')],
  },
  {
    name: 'read-ignores-its-context',
    guarantee: 'G8',
    edits: [
      edit(
        'dynamo/coordinator/read/read-round.ts',
        'this.#mustIncludeLeft = params.mustInclude ?? NOTHING_MISSING',
        'this.#mustIncludeLeft = NOTHING_MISSING',
      ),
    ],
  },
  {
    name: 'put-answers-with-the-replicas-context',
    guarantee: 'G2',
    edits: [
      edit('dynamo/replica/write-reply.ts', '  if (!holdsOnlyThisWrite) return null\n', ''),
      edit('dynamo/replica/write-reply.ts', 'invariant(holds(keyState.versions, held.dot),', 'invariant(true,'),
    ],
  },
  {
    name: 'time-out-reported-as-not-applied',
    guarantee: 'G10',
    edits: [
      edit(
        'core/quorum/write-tally.ts',
        "mayBeApplied ? 'unknown'",
        "attempted.some(({ state }) => state === 'acknowledged' || state === 'hinted') ? 'unknown'",
      ),
    ],
  },
  {
    name: 'actors-retired-without-a-sync',
    guarantee: 'G1',
    needs: ({ endedActorsMax }) => endedActorsMax < 0,
    edits: [
      edit('dynamo/repair/actor-retirement.ts', 'if (!antiEntropy.hasSyncedWithAll(syncDigest))', 'if (false)'),
      edit('core/membership/actor-epochs.ts', 'retired: lastActorOf(epoch - 4)', 'retired: lastActorOf(epoch - 1)'),
      edit('core/membership/actor-epochs.ts', 'return lastActorOf(epoch - 3)', 'return lastActorOf(epoch)'),
    ],
  },
  {
    name: 'clock-claims-counters-across-a-gap',
    guarantee: 'G1',
    edits: [
      edit(
        'core/causality/record.ts',
        '    received.push(dot)\n',
        '    for (let counter = 1; counter <= dot.counter; counter++) received.push({ actor: dot.actor, counter })\n',
      ),
      edit(
        'core/causality/record.ts',
        'const received = [version.dot]',
        'const received = Array.from({ length: version.dot.counter }, (_, i) => ({ ...version.dot, counter: i + 1 }))',
      ),
    ],
  },
  {
    name: 'actor-reused-after-a-crash',
    guarantee: 'G3',
    edits: [
      edit(
        'server/node/data-plane.ts',
        'new DotAllocator(random,',
        'new DotAllocator({ bytes: ((n) => (count) => (n++ ? random.bytes(count) : Buffer.from(options.name.padEnd(8).slice(-8))))(0), next: () => 0 },',
      ),
    ],
  },
  {
    name: 'clone-not-refused',
    guarantee: 'G3',
    needs: fault('clone'),
    edits: [
      edit('dynamo/link/handshake.ts', "return isLater(hello, mine) ? refuse('name-taken', detail) :", 'return'),
      edit('dynamo/link/links.ts', 'if (!isEstablished && !isLater(hello, before)) return null', 'return null'),
    ],
  },
  {
    name: 'hinted-handoff-off',
    guarantee: 'G5',
    edits: [
      edit('server/node/repair-scheduler.ts', 'if (switches.current.handoff) background', 'if (false) background'),
    ],
  },
  {
    name: 'anti-entropy-off',
    guarantee: 'G5',
    edits: [edit('server/node/repair-scheduler.ts', 'if (mayRun) await this.#roundWithAll()', '')],
  },
  {
    // This bug shows only in seeds without anti-entropy, where read repair is the only repair.
    name: 'read-repair-off',
    guarantee: 'G5',
    needs: ({ repairOptions }) => !repairOptions.antiEntropy,
    edits: [edit('server/node/data-plane.ts', 'readRepair: options.repairOptions.readRepair,', 'readRepair: false,')],
  },
  {
    name: 'expiry-by-local-receive-time',
    guarantee: 'G5, G15',
    edits: [
      edit(
        'dynamo/replica/replica.ts',
        '    const merged = this.#records.merge(name, before, partitionClock, keyState, options.conflict, cache)',
        "    if (options.intent === 'client') keyState = { ...keyState, versions: keyState.versions.map((v) => (v.expiresAtMs === null ? v : { ...v, expiresAtMs: Math.floor(this.checks.moment().wallMs) + v.expiresAtMs - msFromHybrid(v.timestamp) })) }\n    const merged = this.#records.merge(name, before, partitionClock, keyState, options.conflict, cache)",
      ),
    ],
  },
  {
    name: 'timestamp-ignores-its-context',
    guarantee: 'G16',
    needs: fault('all-clocks-step'),
    edits: [
      edit(
        'dynamo/coordinator/write/new-version.ts',
        'isLater ? arrivedAt : hybrid.tick(clock.now(), context.timestamp, clockBoundMs)',
        'arrivedAt',
      ),
    ],
  },
  {
    name: 'losing-write-not-reissued',
    guarantee: 'G16',
    edits: [edit('dynamo/coordinator/write/new-version.ts', 'if (!policyOf(settings).ordersByTimestamp)', 'if (true)')],
  },
  {
    name: 'future-timestamp-always-refused',
    guarantee: 'G16',
    needs: fault('all-clocks-step'),
    edits: [edit('dynamo/replica/write-limits.ts', ', time, timestampAfter(stored))', ', time)')],
  },
  {
    name: 'expiry-not-recorded',
    guarantee: 'G15',
    needs: fault('all-clocks-step'),
    edits: [
      edit(
        'dynamo/coordinator/write/expiry-recorder.ts',
        'if (expired.length === 0) return read',
        'if (expired.length >= 0) return read',
      ),
    ],
  },
  {
    name: 'hints-only-in-memory',
    guarantee: 'G1',
    edits: [
      edit(
        'dynamo/storage/storage.ts',
        'hint: (hint) => this.#logged((sink) => encodeHintEntry(sink, hint)),',
        "hint: () => this.#logged((sink) => encodeCatalogEntry(sink, 'x', null)),",
      ),
    ],
  },
  {
    // Loses the dot of a write that another one replaced inside a hint, before any primary had received it.
    name: 'replaced-in-a-hint-forgotten',
    guarantee: 'G5',
    edits: [
      edit(
        'server/node/hint-writes.ts',
        "keyState, intent: 'handoff', durable, mergedAway } as const",
        "keyState, intent: 'handoff', durable } as const",
      ),
    ],
  },
  {
    name: 'eviction-uncovers-an-older-value',
    guarantee: 'G18',
    needs: fault('missed-eviction'),
    edits: [edit('dynamo/replica/eviction/marks.ts', 'return this.#marks.get(partition)?.timestamp ?? 0', 'return 0')],
  },
  {
    name: 'stale-lease-writes',
    guarantee: 'G18',
    needs: fault('missed-eviction'),
    edits: [
      edit(
        'dynamo/coordinator/write/lease-write.ts',
        "if (isVoid(lease, known)) return { type: 'lease-lost', ...nothing }",
        '',
      ),
    ],
  },
  {
    name: 'every-writer-has-the-turn',
    guarantee: 'G27',
    edits: [
      edit('dynamo/replica/turns.ts', 'if (this.#heldBy(id, member, timestamp)) return true', 'return true'),
      edit(
        'dynamo/replica/turns.ts',
        'held !== undefined && (isNew || greatestTimestamp(versions) >= held.floor)',
        'true',
      ),
    ],
  },
  {
    name: 'lapsed-turn-is-honoured',
    guarantee: 'G27',
    edits: [
      edit(
        'dynamo/replica/turns.ts',
        'held !== undefined && (isNew || greatestTimestamp(versions) >= held.floor)',
        'true',
      ),
    ],
  },
  {
    name: 'retry-trusts-any-attempt',
    guarantee: 'G27',
    edits: [edit('dynamo/coordinator/at-most-once/conditional-writes.ts', 'return isProven(answers)', 'return true')],
  },
  {
    name: 'cancellation-ignores-what-was-replaced',
    guarantee: 'G1, G2',
    edits: [
      edit('dynamo/coordinator/at-most-once/cancellations.ts', 'return dot !== null && seen.has(dot)', 'return true'),
    ],
  },
  {
    name: 'retry-forgets-its-first-attempt',
    guarantee: 'G4, G10',
    edits: [
      edit('dynamo/replica/stored-attempts.ts', 'this.#clock.monotonic() - ageMs < this.#completeSince', 'false'),
    ],
  },
  {
    name: 'evicted-writes-not-synced',
    guarantee: 'G1, G18',
    needs: fault('missed-eviction'),
    edits: [edit('dynamo/repair/partition-sync.ts', 'page.evicted ? await', 'false ? await')],
  },
  {
    name: 'bulk-fill-overwrites-writes',
    guarantee: 'G1, G4, G5',
    needs: fault('wipe'),
    edits: [
      edit(
        'dynamo/replica/replica-sync.ts',
        'if (storage.memtable.has(partition, bucket, key) || dots.some((dot) => partitionClock.has(dot))) return false',
        '',
      ),
    ],
  },
  {
    name: 'failed-sync-retried',
    guarantee: 'G1',
    needs: fault('failed-sync'),
    edits: [
      edit(
        'dynamo/storage/wal/segments.ts',
        '    return this.#file.append(chunks)\n',
        '    return this.#file.append(chunks).catch((error) => (error.code === "EIO" ? this.#file.sync() : Promise.reject(error)))\n',
      ),
    ],
  },
  {
    name: 'directory-not-synced-after-rename',
    guarantee: 'G1',
    edits: [
      edit('dynamo/storage/checkpoints/checkpoint-writer.ts', '  await work.disk.syncDirectory()\n', ''),
      edit('dynamo/storage/wal/manifest.ts', '  await disk.syncDirectory()\n', ''),
    ],
  },
  {
    name: 'directory-not-synced-for-a-new-segment',
    guarantee: 'G1',
    edits: [
      edit(
        'dynamo/storage/wal/segments.ts',
        '    await disk.syncDirectory()\n    await writeManifest',
        '    await writeManifest',
      ),
      edit('dynamo/storage/wal/manifest.ts', '  await disk.syncDirectory()\n', ''),
    ],
  },
  {
    name: 'collection-forgets-tags',
    guarantee: 'G4, G15',
    edits: [
      edit(
        'core/causality/record-pruning.ts',
        'tokenTombstones: uniteTokenTombstones(record.tokenTombstones, tokenTombstonesOf(purgeable, true)),',
        'tokenTombstones: record.tokenTombstones,',
      ),
    ],
  },
  {
    name: 'deletion-acknowledged-early',
    guarantee: 'G17',
    needs: fault('bucket-deletion'),
    edits: [edit('dynamo/cluster/buckets/bucket-peers.ts', 'next.length > 0;', 'next.length < 0;')],
  },
  {
    name: 'hints-outlive-their-bucket',
    guarantee: 'G17',
    needs: fault('bucket-deletion'),
    edits: [
      edit('dynamo/repair/bucket-sweeper.ts', 'this.#isDeleted(hint.bucket) &&', 'false &&'),
      edit(
        'server/node/hint-writes.ts',
        '  if (isDeleted) return Promise.resolve(true)\n',
        `  if (isDeleted) {
    const current = bucketNameOf(bucket) + '\\0gen:' + buckets.generationOf(bucketNameOf(bucket))
    return sendHint(deps, { ...hint, bucket: current }, budgetMs)
  }\n`,
      ),
    ],
  },
  {
    name: 'old-contexts-count',
    guarantee: 'G17',
    needs: fault('bucket-deletion'),
    edits: [
      edit(
        'server/node/calls/generation-binder.ts',
        "const isForeign = typeof context === 'object' &&",
        'const isForeign = false &&',
      ),
    ],
  },
  {
    name: 'writes-follow-a-deletion',
    guarantee: 'G17',
    needs: fault('bucket-deletion'),
    edits: [edit('server/node/calls/generation-binder.ts', "return this.method === 'get' ||", 'return true ||')],
  },
  {
    name: 'deleted-records-stay',
    guarantee: 'G17',
    needs: fault('bucket-deletion'),
    edits: [edit('dynamo/repair/bucket-sweeper.ts', 'if (deleted.size === 0) return', 'if (deleted.size >= 0) return')],
  },
  ...BUCKET_MUTANTS,
  ...OPERATOR_MUTANTS,
  {
    name: 'rebuilding-peer-counts-as-source',
    guarantee: 'G13',
    workload: 'damage',
    edits: [
      edit(
        'dynamo/repair/source-check.ts',
        'if (synced !== undefined) return synced',
        'if (synced !== undefined) return true',
      ),
    ],
  },
  ...ATOMIC_MUTANTS,
  ...TRANSACTION_MUTANTS,
  ...SNAPSHOT_MUTANTS,
  ...VALUE_MUTANTS,
  ...WATCH_MUTANTS,
  ...RETRY_MUTANTS,
  ...REFUSAL_MUTANTS,
  {
    name: 'counter-retries-count-twice',
    guarantee: 'G20',
    edits: [
      edit('extensions/data-types/model/tally.ts', 'first?.amount === attempt.amount &&', 'first?.amount === 0n &&'),
    ],
  },
  {
    name: 'counter-drops-attempts-early',
    guarantee: 'G20',
    edits: [edit('extensions/data-types/model/floors.ts', 'write === null || !isFloorSettled', 'write === null')],
  },
  {
    name: 'counter-forgets-floor',
    guarantee: 'G20',
    edits: [edit('extensions/data-types/edits.ts', "if (isLateCopy) return { type: 'retry-too-old' }", '')],
  },
  {
    name: 'counter-floors-expire',
    guarantee: 'G20',
    edits: [edit('extensions/data-types/model/counter.ts', ': inheritingFloors(counter, expired)', ': counter')],
  },
  {
    name: 'join-outlives-delete',
    guarantee: 'G20',
    edits: [edit('core/causality/key-state.ts', 'isJoinOfSuperseded(version, held, known)', 'false')],
  },
  {
    name: 'increment-goes-to-second-primary',
    guarantee: 'G20',
    needs: heldUpWrite,
    edits: [
      edit(
        'extensions/data-types/increments.ts',
        "effect: 'not-idempotent',",
        "effect: options.idempotencyKey === undefined ? 'not-idempotent' : 'idempotent',",
      ),
      // Without this edit, the second primary would refuse the increment as delayed by a pause.
      edit(
        'extensions/data-types/increments.ts',
        'askedAt >= PAUSE_MS_MIN',
        "askedAt >= PAUSE_MS_MIN && answer.type !== 'failed'",
      ),
    ],
  },
  {
    name: 'held-up-write-ignores-window',
    guarantee: 'G20',
    needs: heldUpWrite,
    edits: [
      edit(
        'dynamo/coordinator/at-most-once/paused-writes.ts',
        'if (later >= lengthMax ||',
        'if (later >= lengthMax) return false\nif (',
      ),
    ],
  },
  {
    name: 'counter-bases-are-summed',
    guarantee: 'G20',
    edits: [
      edit(
        'extensions/data-types/model/tally.ts',
        'isLater ? b.base : a.base',
        '{ ...(isLater ? b.base : a.base), sum: a.base.sum + b.base.sum }',
      ),
    ],
  },
  {
    name: 'sets-merge-by-union',
    guarantee: 'G20',
    edits: [
      edit(
        'extensions/data-types/model/collection.ts',
        '!b.seen.has(dot) || theirs',
        '!b.seen.has(dot) || a !== b || theirs',
      ),
    ],
  },
  {
    name: 'deletion-markers-are-ignored',
    guarantee: 'G20',
    edits: [
      edit(
        'extensions/data-types/model/data-type.ts',
        'isForeign(version)) continue',
        'isForeign(version) || isMarker(version)) continue',
      ),
    ],
  },
  {
    name: 'removals-expire',
    guarantee: 'G20',
    edits: [
      edit('extensions/data-types/model/data-type.ts', 'return removedAtMsOf(version) > 0', 'return isMarker(version)'),
    ],
  },
  {
    name: 'live-values-become-markers',
    guarantee: 'G1, G2, G9, G15',
    edits: [edit('core/causality/expiry.ts', '(expiresAtMs ?? Infinity) >= beforeMs', 'expiresAtMs === null')],
  },
]
