// Small ways to break the real code, each of which some guarantee forbids. Texts are found and replaced in a copy of the sources; nothing
// of this is part of a build. Invariant: every `find` stands exactly once in its file, so a mutant that no longer fits says so.

export interface Edit {
  readonly file: string
  readonly find: string
  readonly replace: string
}

export interface Mutant {
  readonly name: string
  /** What it breaks. */
  readonly guarantee: string
  readonly edits: readonly Edit[]
}

function edit(file: string, find: string, replace: string): Edit {
  return { file: `src/${file}`, find, replace }
}

export const MUTANTS: readonly Mutant[] = [
  {
    name: 'last-write-wins',
    guarantee: 'G1, G2',
    edits: [edit('core/causality/view.ts', "if (conflict === 'lww') return meetLast", 'if (conflict) return meetLast')],
  },
  {
    name: 'all-reads-left-to-the-transfer',
    guarantee: 'G9, G12',
    edits: [edit('replica/filling.ts', 'lsn <= this.#lastBeforeMove && ', '')],
  },
  {
    name: 'pending-homes-ignored',
    guarantee: 'G1, G9',
    edits: [
      edit(
        'coordinator/plan.ts',
        'holders: ring.homes(partition),',
        'holders: ring.hasNewcomers && !ring.ahead?.isRead ? homes : ring.homes(partition),',
      ),
      edit(
        'coordinator/plan.ts',
        'others: others && otherHomes(others, options, settings),',
        'others: ring.hasNewcomers && !ring.ahead?.isRead ? null : others && otherHomes(others, options, settings),',
      ),
    ],
  },
  {
    name: 'dropped-before-handed-over',
    guarantee: 'G1, G9, G12',
    edits: [
      edit(
        'repair/moving-out.ts',
        '!ring.isHome(partition, self)',
        '!ring.isHome(partition, self) || ring.isGoing(self)',
      ),
    ],
  },
  {
    name: 'placement-retired-before-others-know',
    guarantee: 'G1, G9, G12',
    edits: [
      edit(
        'core/membership/transitions.ts',
        "this.step === 'switching' && all('has-heard')",
        "this.step === 'switching'",
      ),
    ],
  },
  {
    name: 'no-write-back',
    // The receipt claims what no home was brought to.
    guarantee: 'G7, G9',
    edits: [
      edit(
        'coordinator/reading.ts',
        '    let holding = agreeing\n',
        '    let holding = needed\n    resolve({ holding, refused: [] })\n',
      ),
    ],
  },
  {
    name: 'context-dropped-on-put',
    guarantee: 'G2, G6',
    edits: [
      edit(
        'coordinator/new-version.ts',
        'writeView(version, context.seen, context.tags)',
        'writeView(version, content ? context.seen.subtract(context.seen) : context.seen, content ? [] : context.tags)',
      ),
    ],
  },
  {
    name: 'delete-supersedes-what-nobody-saw',
    guarantee: 'G2',
    edits: [
      edit(
        'coordinator/key-coordinator.ts',
        'const context = given ?? contextOf(found.view)',
        'const context = contextOf(found.view)',
      ),
    ],
  },
  {
    name: 'read-does-not-name-what-it-shows',
    guarantee: 'G6',
    edits: [
      edit(
        'coordinator/key-coordinator.ts',
        ": { type: 'found', versions, context, etag",
        ": { type: 'found', versions, context: { ...context, seen: DotSet.empty() }, etag",
      ),
    ],
  },
  {
    name: 'empty-fallback-counts',
    guarantee: 'G7',
    edits: [
      edit(
        'core/quorum/read-tally.ts',
        'if (standIns > 0 && tally.terms.sloppy && live) {',
        'if (standIns > 0 && tally.terms.sloppy) {',
      ),
    ],
  },
  {
    name: 'nobody-stands-in',
    guarantee: 'G11',
    edits: [
      edit(
        'coordinator/write-round.ts',
        'if (!sloppy || this.#standIns?.has(home)',
        'if (true || this.#standIns?.has(home)',
      ),
    ],
  },
  {
    name: 'hint-forgotten-when-sent',
    guarantee: 'G1, G5',
    edits: [
      edit(
        'repair/hint-delivery.ts',
        '    if (!(await send(hint, budgetMs))) return this.#passOver(hint)\n',
        '    this.#parts.storage.hints.remove(hint)\n    if (!(await send(hint, budgetMs))) return this.#passOver(hint)\n',
      ),
    ],
  },
  {
    name: 'acknowledged-before-sync',
    guarantee: 'G1',
    edits: [
      edit(
        'replica/replica.ts',
        'return options.durable && !this.#storage.isSynced(lsn) ? this.waits.synced(lsn, result, options.budgetMs) : result',
        'return result',
      ),
    ],
  },
  {
    name: 'merkle-leaf-skipped',
    guarantee: 'G5',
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
        'core/causality/view.ts',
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
        'if (counts.acknowledged >= tally.terms.required) return',
        'if (counts.acknowledged >= Math.max(1, tally.terms.required - 1)) return',
      ),
    ],
  },
  {
    name: 'deletion-collected-without-proof',
    guarantee: 'G4',
    edits: [
      edit('core/causality/record.ts', '  if (!contextOf(record, clock).isSubsetOf(stable)) return record\n', ''),
    ],
  },
  {
    name: 'hint-counts-as-strict',
    // The second edit keeps the receipt from giving itself away.
    guarantee: 'G7, G9',
    edits: [
      edit(
        'core/quorum/guarantee.ts',
        "  if (facts.standIns > 0) return 'sloppy'\n  const overlaps = facts.requestW",
        '  facts = { ...facts, homesHolding: facts.homesHolding + facts.standIns }\n  const overlaps = facts.requestW',
      ),
      edit('coordinator/answers.ts', 'replied: counts.homes, hinted: 0', 'replied: counts.acknowledged, hinted: 0'),
    ],
  },
  {
    name: 'filling-replica-counts',
    guarantee: 'G7, G9',
    edits: [
      edit('core/quorum/read-tally.ts', "return event.filling ? 'filling' : 'complete'", "return 'complete'"),
      edit('coordinator/read-round.ts', '    if (answer.filling) return\n', ''),
    ],
  },
  {
    name: 'duplicate-reply-counts-twice',
    // Either the link or the tally alone would see to it.
    guarantee: 'G1, G7',
    edits: [
      edit(
        'link/in-flight.ts',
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
    edits: [edit('storage/log-reader.ts', 'of reader.unreadable)', 'of [])')],
  },
  {
    name: 'failed-answer-becomes-not-found',
    guarantee: 'G9, G13',
    edits: [
      edit(
        'coordinator/read-round.ts',
        "    if (answer.type !== 'answered') {\n",
        "    if (answer.type === 'failed') answer = { type: 'answered', view: null, same: false, missing: DotSet.empty(), filling: false, predatesMove: false, time: 0 }\n    if (answer.type !== 'answered') {\n",
      ),
    ],
  },
  {
    name: 'mid-log-damage-taken-for-a-torn-tail',
    guarantee: 'G13, G1',
    edits: [
      edit(
        'storage/log-reader.ts',
        '      const first = isFirst\n',
        '      if (gap >= 0) return\n      const first = isFirst\n',
      ),
      edit('storage/log-reader.ts', '      gap = part.offset\n', '      if (gap < 0) gap = part.offset\n'),
    ],
  },
  {
    name: 'gap-in-the-log-overlooked',
    guarantee: 'G13, G1',
    edits: [
      edit(
        'storage/log-reader.ts',
        'const isGap = this.#expected > 0 && sequence > this.#expected',
        'const isGap = this.#expected > 0 && sequence < 0',
      ),
    ],
  },
  {
    name: 'read-ignores-its-context',
    guarantee: 'G8',
    edits: [
      edit(
        'coordinator/read-round.ts',
        'this.#missing = terms.mustInclude ?? DotSet.empty()',
        'this.#missing = DotSet.empty()',
      ),
    ],
  },
  {
    name: 'put-answers-with-the-replicas-context',
    guarantee: 'G2',
    edits: [edit('replica/written.ts', 'tellContext && only && !filling', 'tellContext && !filling')],
  },
  {
    name: 'time-out-reported-as-not-applied',
    guarantee: 'G10',
    edits: [
      edit(
        'core/quorum/write-tally.ts',
        "applied ? 'unknown'",
        "attempted.some(({ state }) => state === 'acknowledged' || state === 'hinted') ? 'unknown'",
      ),
    ],
  },
  {
    name: 'lives-closed-without-an-exchange',
    guarantee: 'G1',
    edits: [
      edit('repair/closing-lives.ts', 'if (!antiEntropy.hasExchangedWithAll(exchangeDigest))', 'if (false)'),
      edit('core/membership/eras.ts', 'closed: lastLifeOf(era - 4)', 'closed: lastLifeOf(era - 1)'),
      edit('core/membership/eras.ts', 'return lastLifeOf(era - 3)', 'return lastLifeOf(era)'),
    ],
  },
  {
    name: 'clock-claims-counters-across-a-gap',
    guarantee: 'G1',
    edits: [
      edit(
        'core/causality/record.ts',
        '    received.push(dot)\n',
        '    for (let counter = 1; counter <= dot.counter; counter++) received.push({ life: dot.life, counter })\n',
      ),
      edit(
        'core/causality/record.ts',
        'const received = [version.dot]',
        'const received = Array.from({ length: version.dot.counter }, (_, i) => ({ ...version.dot, counter: i + 1 }))',
      ),
    ],
  },
  {
    name: 'life-reused-after-a-crash',
    guarantee: 'G3',
    edits: [
      edit(
        'node/data-plane.ts',
        'new DotMint(random,',
        'new DotMint({ bytes: ((n) => (count) => (n++ ? random.bytes(count) : Buffer.from(options.name.padEnd(8).slice(-8))))(0), next: () => 0 },',
      ),
    ],
  },
  {
    name: 'twin-not-refused',
    guarantee: 'G3',
    edits: [
      edit('link/handshake.ts', 'return isLater(hello, mine) ? twin(hello) :', 'return'),
      edit('link/links.ts', 'if (!isEstablished && !isLater(hello, before)) return null', 'return null'),
    ],
  },
  {
    name: 'anti-entropy-off',
    guarantee: 'G5',
    edits: [
      edit(
        'node/healer.ts',
        "background.every('anti-entropy', timings.antiEntropyIntervalMs, async () => void (await this.#roundWithAll()))",
        '',
      ),
    ],
  },
  {
    // Seen where anti-entropy is off: then reads are all that heals.
    name: 'read-repair-off',
    guarantee: 'G5',
    edits: [edit('node/data-plane.ts', 'readRepair: options.healing.readRepair,', 'readRepair: false,')],
  },
  {
    name: 'expiry-by-local-receive-time',
    guarantee: 'G5, G15',
    edits: [
      edit(
        'replica/replica.ts',
        '    const merged = mergeIntoRecord(before, clock, this.#withoutOldTags(view), options.conflict)\n',
        "    if (options.intent === 'client') view = { ...view, versions: view.versions.map((v) => (v.deadlineMs === null ? v : { ...v, deadlineMs: Math.floor(this.#clock.now()) + v.deadlineMs - msFromHybrid(v.stamp) })) }\n    const merged = mergeIntoRecord(before, clock, this.#withoutOldTags(view), options.conflict)\n",
      ),
    ],
  },
  {
    name: 'timestamp-ignores-its-context',
    guarantee: 'G16',
    edits: [
      edit(
        'coordinator/new-version.ts',
        'isLater ? arrivedAt : hybrid.tick(clock.now(), context.stamp, clockBoundMs)',
        'arrivedAt',
      ),
    ],
  },
  {
    name: 'losing-write-not-reissued',
    guarantee: 'G16',
    edits: [edit('coordinator/new-version.ts', 'if (!isLww || followsAll ||', 'if (true ||')],
  },
  {
    name: 'future-timestamp-always-refused',
    guarantee: 'G16',
    edits: [edit('replica/write-limits.ts', ', time, timestampAfter(greatestTimestamp(had)))', ', time)')],
  },
  {
    name: 'expiry-not-recorded',
    guarantee: 'G15',
    edits: [edit('coordinator/expiry-recorder.ts', 'expired.length === 0 ? read :', 'true ? read :')],
  },
  {
    name: 'hints-only-in-memory',
    guarantee: 'G1',
    edits: [
      edit(
        'storage/storage.ts',
        'hint: (hint) => logged((sink) => encodeHintEntry(sink, hint)),',
        "hint: () => logged((sink) => encodeCatalogEntry(sink, 'x', null)),",
      ),
    ],
  },
  {
    // What two writes leave behind that met in a hint while no home was there.
    name: 'replaced-in-a-hint-forgotten',
    guarantee: 'G5',
    edits: [
      edit(
        'node/hint-writes.ts',
        "view, intent: 'handoff', durable, mergedAway } as const",
        "view, intent: 'handoff', durable } as const",
      ),
    ],
  },
  {
    name: 'failed-sync-retried',
    guarantee: 'G1',
    edits: [
      edit(
        'storage/segments.ts',
        '    return this.#file.append(chunks)\n',
        '    return this.#file.append(chunks).catch((error) => (error.code === "EIO" ? this.#file.sync() : Promise.reject(error)))\n',
      ),
    ],
  },
  {
    name: 'directory-not-synced-after-rename',
    guarantee: 'G1',
    edits: [
      edit('storage/checkpoint.ts', '  await work.disk.syncDirectory()\n', ''),
      edit('storage/manifest.ts', '  await disk.syncDirectory()\n', ''),
    ],
  },
  {
    name: 'directory-not-synced-for-a-new-segment',
    guarantee: 'G1',
    edits: [
      edit('storage/segments.ts', '    await disk.syncDirectory()\n    await writeManifest', '    await writeManifest'),
      edit('storage/manifest.ts', '  await disk.syncDirectory()\n', ''),
    ],
  },
  {
    name: 'collection-forgets-tags',
    guarantee: 'G4, G15',
    edits: [
      edit(
        'core/causality/record.ts',
        'deadTags: uniteDeadTags(record.deadTags, deadTagsOf(spent, true)),',
        'deadTags: record.deadTags,',
      ),
    ],
  },
]
