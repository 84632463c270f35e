// The histories that the property plays: what an application writes, when time passes, and which commands an operator
// runs. There are few keys and values, so that a key often returns to a value that it had before.

import * as fc from 'fast-check'
import type { Mode, Place, Settings } from './model.ts'

export const SECOND_MS = 1000
export const MINUTE_MS = 60_000
export const HOUR_MS = 3_600_000
export const DAY_MS = 86_400_000
export const WEEK_MS = 604_800_000

export const TENANT = 'acme.'
const BUCKETS = [`${TENANT}0`, `${TENANT}1`, 'globex.2']
/** Each bucket has another `n`, because a real outage refuses the snapshots of all buckets with the same one. */
const replicasOf = (bucket: string): number => BUCKETS.length - BUCKETS.indexOf(bucket)
const KEYS = ['a/1', 'a/2', 'b/1']
/** The keys of an atomic bucket that only transfers write. An absent one counts as 0, so their sum is always 0. */
export const ACCOUNTS: readonly string[] = ['a/x', 'a/y', 'b/x']

/** A write with `livesMs` expires at the next multiple of that time, so that two writes can have the same expiry. */
export type KeyWrite = Place & { readonly livesMs: number | null } & (
    | { readonly type: 'delete' | 'touch' }
    | { readonly type: 'put' | 'add-sibling' | 'increment'; readonly value: number }
    | { readonly type: 'add' | 'remove'; readonly element: string; readonly value: number }
  )

/** One transaction. With the amount `all`, it deletes the account that it empties. */
export interface Transfer {
  readonly type: 'transfer'
  readonly bucket: string
  readonly accounts: readonly string[]
  readonly amount: number | 'all'
  readonly hasIdempotencyKey: boolean
}

/** One transaction that gives many keys of an atomic bucket the same value. Only fixed histories have it. */
export interface PutAll {
  readonly type: 'put-all'
  readonly bucket: string
  readonly keys: readonly string[]
  readonly value: number
}

export type BucketWrite =
  | { readonly type: 'clear-bucket' | 'delete-bucket'; readonly bucket: string }
  /** It first deletes the bucket, if that exists. */
  | { readonly type: 'create-bucket'; readonly bucket: string; readonly settings: Settings }

export type ApplicationWrite = KeyWrite | Transfer | PutAll | BucketWrite

export interface Wait {
  readonly type: 'wait'
  readonly ms: number
}

/** From now on, all reads of the bucket fail, or those of its feed, or none. The application still writes it. */
export interface Outage {
  readonly type: 'outage'
  readonly bucket: string
  readonly reads: 'all' | 'feed' | 'none'
}

/** How often `archive --once` runs, and its flags. */
export interface Schedule {
  readonly everyMs: number
  readonly keepAllMs: number
  readonly keepMs: number
}

/** The `count`-th call of one kind that a command makes. Most requests are GETs, so `post` counts all the others, and `write` those that change the cluster. */
export interface Call {
  readonly kind: 'request' | 'post' | 'write' | 'directory'
  readonly count: number
}

/** The command dies at this call, or with `isApplied` just after its effect. It is then run again. */
export interface Stop extends Call {
  readonly isApplied: boolean
}

/** What happens while a command runs. */
export interface Meanwhile {
  readonly before: Call | 'answer'
  readonly steps: readonly Step[]
}

export interface PointStep {
  readonly type: 'point'
  readonly stop?: Stop | undefined
  readonly meanwhile?: Meanwhile | undefined
}

/** A number that chooses a point is taken modulo the number of points that fit. */
export interface UndoStep {
  readonly type: 'undo'
  readonly buckets: readonly string[] | 'pattern'
  /** 0 is the second point. */
  readonly to: number | 'now'
  /** The number of points between the two. */
  readonly span: number
  /** How far `--from` and `--to` lie inside the two points, as far as the neighbouring points allow. */
  readonly slackMs: number
  readonly prefix?: string | undefined
  readonly keysFrom?: readonly string[] | undefined
  readonly prune: boolean
  readonly skipChanged: boolean
  /** Whether a dry run comes first. */
  readonly dryRun: boolean
  readonly stops: readonly Stop[]
  readonly meanwhile?: Meanwhile | undefined
}

export interface RestoreStep {
  readonly type: 'restore'
  readonly at: number | 'each'
  /** How long after the point's end `--at` is, as far as the next point allows. */
  readonly lateMs?: number
  /** Whether to pass `--bucket '*'`, if every bucket of the point can be restored. */
  readonly hasPattern?: boolean
  readonly stop?: Stop | undefined
}

export type Step =
  | ApplicationWrite
  | Wait
  | Outage
  /** Only the commands' clock jumps. */
  | { readonly type: 'jump'; readonly ms: number }
  /** Runs `archive` with a `--keep` that it must refuse. */
  | { readonly type: 'mistyped-keep'; readonly keep: string }
  | PointStep
  | UndoStep
  | RestoreStep
  | { readonly type: 'burst'; readonly writes: readonly ApplicationWrite[] }
  | ({ readonly type: 'history' } & Place)

export interface History {
  readonly buckets: readonly Bucket[]
  /** The history begins this long before midnight in UTC. */
  readonly beforeMidnightMs: number
  /** Without one, `archive` runs at any time and with its defaults. */
  readonly schedule?: Schedule | undefined
  readonly steps: readonly Step[]
}

interface Bucket {
  readonly name: string
  readonly settings: Settings
}

type Weighted<Item> = readonly [weight: number, arbitrary: fc.Arbitrary<Item>]

function weighted<Item>(...choices: Weighted<Item>[]): fc.Arbitrary<Item> {
  return fc.oneof(...choices.map(([weight, arbitrary]) => ({ weight, arbitrary })))
}

/** Has a value in one of `times` cases. */
function oneIn<Item>(times: number, arbitrary: fc.Arbitrary<Item>): fc.Arbitrary<Item | undefined> {
  return weighted<Item | undefined>([times - 1, fc.constant(undefined)], [1, arbitrary])
}

const is = <const Name extends string>(...names: Name[]): fc.Arbitrary<Name> => fc.constantFrom(...names)
const trueOnceIn = (times: number): fc.Arbitrary<boolean> => oneIn(times, fc.constant(true)).map(Boolean)
const upTo = <Item>(maxLength: number, item: fc.Arbitrary<Item>, minLength = 0): fc.Arbitrary<Item[]> =>
  fc.array(item, { minLength, maxLength, size: 'max' })

const anyMode = is<Mode>('lww', 'lww', 'siblings', 'siblings', 'atomic', 'atomic', 'atomic', 'counter', 'set', 'map')
const anyKey = is('a/1', ...KEYS)
const anyWait = fc.record<Wait>({ type: is('wait'), ms: fc.constantFrom(10 * SECOND_MS, HOUR_MS, DAY_MS) })

function settingsOf(conflict: Mode): fc.Arbitrary<Settings> {
  const others = fc.constantFrom({}, { changesSeconds: 21_600 }, { ordered: true, ttlSeconds: 7200 })
  return others.map((settings) => ({ conflict, ...settings }))
}

function keyWritesOf({ name, settings }: Bucket): fc.Arbitrary<KeyWrite | Transfer> {
  const bucket = fc.constant(name)
  const livesMs = fc.constantFrom(null, null, null, null, 10 * SECOND_MS, HOUR_MS)
  const value = fc.constantFrom(1, 2)
  const of = (fields: object) => fc.record({ ...fields, bucket, key: anyKey, livesMs }) as fc.Arbitrary<KeyWrite>
  const put = of({ type: is('put'), value })
  const deletion = of({ type: is('delete') })
  const touch = of({ type: is('touch') })
  const update = of({ type: is('add', 'add', 'remove'), element: is('e', 'f'), value })
  const transfer = fc.record<Transfer>({
    type: is('transfer'),
    bucket,
    accounts: fc.shuffledSubarray([...ACCOUNTS], { minLength: 2, maxLength: 2 }),
    amount: fc.constantFrom(1, 1, 'all'),
    hasIdempotencyKey: trueOnceIn(3),
  })
  const byMode: Record<Mode, Weighted<KeyWrite | Transfer>[]> = {
    siblings: [
      [2, put],
      [3, of({ type: is('add-sibling'), value })],
    ],
    lww: [
      [4, put],
      [1, touch],
    ],
    atomic: [
      [6, transfer],
      [2, put],
      [1, touch],
    ],
    counter: [[5, of({ type: is('increment'), value: fc.constantFrom(1, -1, 2) })]],
    set: [[5, update]],
    map: [[5, update]],
  }
  return weighted(...byMode[settings.conflict], [1, deletion])
}

function bucketWritesOf({ name, settings: { conflict } }: Bucket): fc.Arbitrary<BucketWrite> {
  const bucket = fc.constant(name)
  const settings = weighted([3, settingsOf(conflict)], [1, settingsOf(conflict === 'lww' ? 'siblings' : 'lww')]).map(
    (one) => ({ ...one, n: replicasOf(name) }),
  )
  return weighted<BucketWrite>(
    [2, fc.record({ type: is('clear-bucket', 'delete-bucket'), bucket })],
    [1, fc.record({ type: is('create-bucket'), bucket, settings })],
  )
}

const callOf = (kind: Call['kind'], max: number): fc.Arbitrary<Call> =>
  fc.record({ kind: is(kind), count: fc.noBias(fc.integer({ min: 1, max })) })
const anyRequest = weighted([1, callOf('request', 20)], [2, callOf('post', 6)], [2, callOf('write', 2)])
const anyStop: fc.Arbitrary<Stop> = fc
  .tuple(weighted([3, anyRequest], [1, callOf('directory', 14)]), fc.boolean())
  .map(([call, isApplied]) => ({ ...call, isApplied }))

/** The steps of which the histories of these buckets are made. */
function partsOf(buckets: readonly Bucket[]) {
  const names = buckets.map(({ name }) => name)
  const keyWrite = fc.oneof(...buckets.map(keyWritesOf))
  const bucketWrite = fc.oneof(...buckets.map(bucketWritesOf))
  const change = weighted<Step>([16, keyWrite], [2, bucketWrite], [1, anyWait])
  const plainPoint = fc.constant<Step>({ type: 'point' })

  // The model can tell what a point holds as long as only keys are written while it is taken.
  const duringPoint = fc.record({ before: anyRequest, steps: upTo(2, keyWrite, 1) })
  const duringRequests = fc.record({
    before: anyRequest,
    steps: upTo(2, weighted<Step>([4, keyWrite], [1, anyWait]), 1),
  })
  const duringQuestion = fc.record({ before: is('answer'), steps: upTo(3, weighted([3, change], [1, plainPoint]), 1) })
  const duringUndo = weighted<Meanwhile>([2, duringRequests], [1, duringQuestion])

  const point = fc.record<PointStep>({
    type: is('point'),
    stop: oneIn(16, anyStop),
    meanwhile: oneIn(16, duringPoint),
  })
  const undoOf = (to: fc.Arbitrary<number | 'now'>, meanwhile: fc.Arbitrary<Meanwhile>): fc.Arbitrary<UndoStep> =>
    fc.record<UndoStep>({
      type: is('undo'),
      buckets: weighted<UndoStep['buckets']>(
        [3, fc.constant(names)],
        [2, fc.shuffledSubarray(names, { minLength: 1 })],
        [1, is('pattern')],
      ),
      to,
      span: weighted([3, fc.constant(0)], [1, fc.nat(20)]),
      slackMs: fc.constantFrom(0, 30 * SECOND_MS),
      prefix: oneIn(6, is('a/', 'b/')),
      keysFrom: oneIn(5, fc.subarray([...KEYS, ...ACCOUNTS])),
      prune: fc.boolean(),
      skipChanged: trueOnceIn(5),
      dryRun: trueOnceIn(6),
      stops: oneIn(3, upTo(2, anyStop, 1)).map((stops) => stops ?? []),
      meanwhile: oneIn(3, meanwhile),
    })
  const undo = weighted(
    [5, undoOf(weighted([2, fc.constant(0)], [1, fc.nat(20)]), duringUndo)],
    [1, undoOf(is('now'), duringPoint)],
  )
  const restore = fc.record<RestoreStep>({
    type: is('restore'),
    at: fc.nat(20),
    lateMs: fc.constantFrom(0, 0, 1, 3 * MINUTE_MS),
    hasPattern: fc.boolean(),
    stop: oneIn(4, anyStop),
  })
  const history = fc.record({ type: is('history'), bucket: is(...names), key: anyKey })
  // A chain gets another level after 16 points.
  const burst = fc.record({ type: is('burst'), writes: upTo(19, keyWrite, 17) })
  const afterwards = weighted<Step>([8, change], [3, point], [3, undo], [2, restore], [2, history])
  return { keyWrite, bucketWrite, change, point, duringUndo, undoOf, undo, restore, burst, afterwards }
}

function stepsOf(buckets: readonly Bucket[]): fc.Arbitrary<Step[]> {
  const { keyWrite, change, point, duringUndo, undoOf, undo, burst, afterwards } = partsOf(buckets)
  // Each history has a stretch with changes, and an undo after it.
  const parts = fc.tuple(
    upTo(6, keyWrite),
    point,
    upTo(5, change, 1),
    oneIn(40, burst),
    point,
    upTo(4, weighted<Step>([3, change], [1, point])),
    undo,
    upTo(3, afterwards),
  )
  const plain = parts.map((steps) => steps.flat().filter((step) => step !== undefined))
  const weightOfReturning = buckets.every(({ settings }) => settings.conflict === 'atomic') ? 4 : 1
  const returning = fc.oneof(...buckets.map((bucket) => returningStepsOf(bucket, undoOf(fc.constant(0), duringUndo))))
  return weighted<Step[]>(
    [3, plain],
    [weightOfReturning, fc.tuple(returning, upTo(2, afterwards)).map((steps) => steps.flat())],
  )
}

/**
 * After the stretch, a key returns to one of its two states, or gets a third one just before the undo writes it.
 * Independent random writes would rarely do that.
 */
function returningStepsOf(bucket: Bucket, anyUndo: fc.Arbitrary<UndoStep>): fc.Arbitrary<Step[]> {
  const write = keyWritesOf(bucket)
  const when = is('after-a-point', 'before-the-undo', 'before-its-write', 'third-state')
  return fc.tuple(write, write, upTo(2, write), anyUndo, when).map(([bad, other, others, random, time]) => {
    const good = oppositeOf(bad, other)
    const point = { type: 'point' } as const
    // This key stays due, which shows whether a transaction of the undo has committed.
    const bystander = { type: 'put', bucket: bucket.name, key: 'c/1', value: 1, livesMs: null } as const
    const stretch = [good, point, ...others.filter((one) => !overlap(one, bad)), bystander, bad, point]
    const undo = {
      ...random,
      buckets: [bucket.name],
      prefix: undefined,
      keysFrom: undefined,
      prune: true,
      skipChanged: false,
    }
    if (time === 'after-a-point') return [...stretch, good, point, bad, undo]
    if (time === 'before-the-undo') return [...stretch, good, undo]
    const racing = time === 'third-state' ? { ...bad, ...('value' in bad && { value: 3 }) } : good
    return [...stretch, { ...undo, stops: [], meanwhile: { before: { kind: 'write', count: 1 }, steps: [racing] } }]
  })
}

/** A write that takes the keys of `write` to another state. For some writes, that is `other` on the same key. */
function oppositeOf(write: KeyWrite | Transfer, other: KeyWrite | Transfer): KeyWrite | Transfer {
  if (write.type === 'transfer') return { ...write, accounts: write.accounts.toReversed() }
  if (write.type === 'increment') return { ...write, value: -write.value }
  if (write.type === 'put') return { ...write, value: 3 - write.value }
  return 'key' in other ? { ...other, key: write.key } : other
}

function overlap(one: KeyWrite | Transfer, other: KeyWrite | Transfer): boolean {
  return 'key' in one && 'key' in other ? one.key === other.key : one.type === other.type
}

/** Some points are taken while a bucket is unreadable, and the other commands run during the outage and after it. */
function outageStepsOf(buckets: readonly Bucket[]): fc.Arbitrary<Step[]> {
  const { keyWrite, bucketWrite, point, undo, restore, burst, afterwards } = partsOf(buckets)
  const names = buckets.map(({ name }) => name)
  const outage = fc.record<Outage>({ type: is('outage'), bucket: is(...names), reads: is('all', 'all', 'all', 'feed') })
  const recovery = names.map((bucket): Step => ({ type: 'outage', bucket, reads: 'none' }))
  const wait = fc.record<Wait>({ type: is('wait'), ms: fc.constantFrom(10 * SECOND_MS, 3 * MINUTE_MS, DAY_MS) })
  const changes = upTo(3, weighted<Step>([8, keyWrite], [2, bucketWrite], [2, wait]), 1)
  const halfway = fc.record<PointStep>({
    type: is('point'),
    meanwhile: fc.record({ before: callOf('request', 16), steps: fc.tuple(outage) }),
  })
  const beginning = weighted<Step[]>([2, fc.tuple(outage, point)], [1, fc.tuple(halfway)])
  return fc
    .tuple(
      upTo(5, keyWrite, 2),
      weighted<Step[]>([4, fc.tuple(point, changes).map((steps) => steps.flat())], [1, fc.constant([])]),
      beginning,
      changes,
      oneIn(12, burst),
      weighted<Step[]>([3, fc.tuple(point)], [1, beginning]),
      upTo(1, weighted<Step>([1, undo], [1, restore])),
      fc.constant(recovery),
      oneIn(3, changes),
      weighted<Step[]>([3, fc.tuple(point)], [1, fc.constant([])]),
      undo,
      restore,
      upTo(1, afterwards),
    )
    .map((steps) => steps.flat().filter((step) => step !== undefined))
}

/** Files come to their time within about ten points of each, except in the first two. */
const SCHEDULES: readonly Schedule[] = [
  { everyMs: MINUTE_MS, keepAllMs: 3 * MINUTE_MS, keepMs: 2 * DAY_MS },
  { everyMs: HOUR_MS, keepAllMs: 2 * DAY_MS, keepMs: 3 * DAY_MS },
  { everyMs: 8 * HOUR_MS, keepAllMs: 8 * HOUR_MS, keepMs: DAY_MS },
  { everyMs: 12 * HOUR_MS, keepAllMs: DAY_MS, keepMs: 2 * DAY_MS },
  { everyMs: DAY_MS, keepAllMs: HOUR_MS, keepMs: 3 * DAY_MS },
  { everyMs: DAY_MS, keepAllMs: 3 * DAY_MS, keepMs: 2 * DAY_MS },
  { everyMs: 3 * DAY_MS, keepAllMs: 2 * DAY_MS, keepMs: 10 * DAY_MS },
  { everyMs: WEEK_MS, keepAllMs: 2 * DAY_MS, keepMs: 2 * WEEK_MS },
  { everyMs: WEEK_MS, keepAllMs: 2 * DAY_MS, keepMs: 20 * DAY_MS },
]

/** No value expires here, because a command with a wrong clock cannot know which ones have. */
function scheduledStepsOf(buckets: readonly Bucket[], { everyMs }: Schedule): fc.Arbitrary<Step[]> {
  const parts = partsOf(buckets)
  const write = weighted<ApplicationWrite>(
    [8, parts.keyWrite],
    [1, fc.constant({ type: 'clear-bucket', bucket: BUCKETS[0]! })],
  ).map((one): Step => ({
    ...one,
    ...('key' in one && { livesMs: null }),
    ...('accounts' in one && { hasIdempotencyKey: false }),
  }))
  const undo = parts.undo.map((one): Step => ({ ...one, meanwhile: undefined }))
  const spanMs = fc.constantFrom(5 * HOUR_MS, 3 * DAY_MS, 400 * DAY_MS)
  const jumpMs = fc.tuple(spanMs, fc.constantFrom(1, -1)).map(([ms, sign]) => sign * (ms + 17 * MINUTE_MS))
  const event = weighted<Step>(
    [6, undo],
    [2, fc.record({ type: is('wait'), ms: spanMs })],
    [3, fc.record({ type: is('jump'), ms: jumpMs })],
    [1, fc.record({ type: is('mistyped-keep'), keep: is('30', '6m') })],
    [2, fc.record({ type: is('outage'), bucket: is(BUCKETS[0]!), reads: is('all', 'none') })],
  )
  const half: Step = { type: 'wait', ms: everyMs / 2 }
  const interval = fc
    .tuple(upTo(2, write), oneIn(4, event))
    .map(([writes, one]): Step[] => [...writes, half, ...(one ? [one] : []), half, { type: 'point' }])
  const recovery: Step = { type: 'outage', bucket: BUCKETS[0]!, reads: 'none' }
  return fc
    .tuple(upTo(3, write, 1), upTo(12, interval, 8))
    .map(([writes, intervals]) => [
      ...writes,
      { type: 'point' },
      ...intervals.flat(),
      recovery,
      { type: 'restore', at: 'each' },
    ])
}

function anyBuckets(counts: readonly number[], settings: fc.Arbitrary<Settings>): fc.Arbitrary<Bucket[]> {
  return fc
    .tuple(fc.constantFrom(...counts), upTo(3, settings, 3))
    .map(([count, all]) =>
      all.slice(0, count).map((one, at) => ({ name: BUCKETS[at]!, settings: { ...one, n: replicasOf(BUCKETS[at]!) } })),
    )
}

function historyOf(
  buckets: readonly Bucket[],
  steps: fc.Arbitrary<Step[]>,
  schedule?: Schedule,
): fc.Arbitrary<History> {
  return fc.record({
    buckets: fc.constant(buckets),
    beforeMidnightMs: fc.constantFrom(12 * HOUR_MS, 12 * HOUR_MS, 2 * SECOND_MS, 4 * SECOND_MS),
    schedule: fc.constant(schedule),
    steps,
  })
}

const anySettings = anyMode.chain(settingsOf)
const lastingSettings = anySettings.map(({ ttlSeconds: _ttl, ...settings }) => settings as Settings)

/** The kinds of history, by what they are about. */
export const HISTORIES: Record<'undos' | 'outages' | 'schedules', fc.Arbitrary<History>> = {
  undos: anyBuckets([1, 1, 1, 2, 2, 3], anySettings).chain((buckets) => historyOf(buckets, stepsOf(buckets))),
  outages: anyBuckets([1, 2, 2, 3], anySettings).chain((buckets) => historyOf(buckets, outageStepsOf(buckets))),
  schedules: fc
    .tuple(anyBuckets([1, 1, 2], lastingSettings), fc.constantFrom(...SCHEDULES))
    .chain(([buckets, schedule]) => historyOf(buckets, scheduledStepsOf(buckets, schedule), schedule)),
}
