// Runs copy-archive.sh through random histories of an archive, against an `rclone` that works on a folder. That one
// handles files in either order, and before any of them it can stop, or let the directory lose files.

import { spawnSync } from 'node:child_process'
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { gzipSync } from 'node:zlib'
import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { scratchDirectory } from '../../tools/cli/started-node.ts'

const SCRIPT = join(import.meta.dirname, '../../../scripts/deploy/copy-archive.sh')
const DAY_MS = 86_400_000
const ALL_DAYS = 1
const DAILY_DAYS = 2

const FAKE_RCLONE = String.raw`#!/bin/sh
  action=$1
  [ $action != lsf ] || exec ls -r copy
  while [ "$1" != --files-from ]; do [ "$1" = copy: ] || from=$1; shift; done
  for file in $(sort $ORDER "$2"); do
    read -r left <countdown
    echo $((left - 1)) >countdown
    [ $left -ne 0 ] || eval "$EVENT"
    if [ $action = delete ]; then rm copy/$file; elif [ -e $from/$file ]; then cp $from/$file copy/; fi
  done
`
const EVENTS = ['exit 1', 'rm -f archive/*', 'rm -f $from/$file']

const step = fc.record({
  /** The days until the next points, which can be a pause or a clock's jump. */
  days: fc.constantFrom(0, 1, 1, 1, 40),
  /** For each new point, how many files of the last chain it leaves out. */
  points: fc.array(fc.nat(2), { maxLength: 3 }),
  isComplete: fc.constantFrom(true, true, true, false),
  /** A slow archive keeps its points for longer than the copy would. */
  dropsPoints: fc.boolean(),
  mishap: fc.constantFrom('none', 'none', 'none', 'emptied', 'lost', 'damaged'),
  victim: fc.nat(),
  event: fc.constantFrom('', '', ...EVENTS),
  eventAt: fc.nat(9),
  order: fc.constantFrom('', '-r'),
})
type Step = typeof step extends fc.Arbitrary<infer Value> ? Value : never

interface ModelPoint {
  readonly chain: readonly string[]
  readonly day: number
  readonly isComplete: boolean
}

class World {
  readonly #folder = scratchDirectory()
  readonly points = new Map<string, ModelPoint>()
  leftOut: string[] | undefined
  #day = 0

  constructor() {
    for (const name of ['archive', 'copy']) mkdirSync(join(this.#folder, name))
    writeFileSync(join(this.#folder, 'rclone'), FAKE_RCLONE, { mode: 0o755 })
  }

  list = (place: string): string[] =>
    readdirSync(join(this.#folder, place))
      .filter((name) => /^\d/.test(name))
      .sort()
  read = (path: string): Buffer => readFileSync(join(this.#folder, path))
  described = (): string[] => this.list('copy').flatMap((file) => (file.endsWith('.point') ? file.slice(0, -6) : []))
  pointOf = (file: string): ModelPoint => this.points.get(file.replace('.point', ''))!
  #local = (file: string): string => join(this.#folder, 'archive', file)

  advance({ days, points, isComplete, dropsPoints, mishap, victim }: Step): void {
    this.#day += days
    for (const skipped of points) this.#add(skipped, isComplete)
    for (const [name, { day }] of dropsPoints && points.length > 0 ? this.points : [])
      if (this.#day - day > (name.endsWith('diff') ? ALL_DAYS : DAILY_DAYS))
        for (const file of [name, `${name}.point`]) rmSync(this.#local(file), { force: true })
    const files = this.list('archive').map(this.#local)
    const file = files[victim % files.length]
    if (mishap === 'emptied') for (const one of files) rmSync(one)
    if (mishap === 'lost' && file) rmSync(file)
    if (mishap === 'damaged' && file) writeFileSync(file, readFileSync(file).subarray(0, 20))
  }

  /** Like the archive, it begins each day with a full backup, and builds on no missing file. */
  #add(skipped: number, isComplete: boolean): void {
    const last = [...this.points.values()].at(-1)
    const isBase = last?.day === this.#day && last.chain.every((file) => existsSync(this.#local(file)))
    const base = isBase ? last.chain.slice(Math.min(skipped, last.chain.length - 1)) : []
    const date = new Date(this.#day * DAY_MS).toISOString().slice(0, 10).replaceAll('-', '')
    const name = `${String(this.points.size + 1).padStart(9, '0')}-${date}T000000Z.${isBase ? 'diff' : 'backup'}`
    const chain = [name, ...base]
    this.points.set(name, { chain, day: this.#day, isComplete })
    const retention = { keepAllMs: ALL_DAYS * DAY_MS, keepMs: DAILY_DAYS * DAY_MS }
    const files = chain.map((file) => ({ name: file, sha256: '' }))
    const description = { retention, files, leftOut: this.leftOut, isComplete }
    writeFileSync(this.#local(`${name}.point`), gzipSync(JSON.stringify(description)))
    writeFileSync(this.#local(name), gzipSync(name))
    writeFileSync(this.#local(`${name}.partial`), 'unfinished')
    rmSync(this.#local(`${[...this.points.keys()].at(-2)}.partial`), { force: true })
  }

  send({ event, eventAt, order }: Step): boolean {
    writeFileSync(join(this.#folder, 'countdown'), `${eventAt}\n`)
    const PATH = [this.#folder, process.env['QUORATE_TEST_COPY_PATH'], process.env['PATH']].filter(Boolean).join(':')
    const env = { PATH, EVENT: event.replace('$from', 'archive'), ORDER: order }
    return spawnSync('sh', [SCRIPT, 'send', 'archive'], { cwd: this.#folder, env }).status === 0
  }
}

/** Runs the script once, and returns the number of files that left the copy. */
function checkRun(world: World, one: Step): number {
  const [before, describedBefore, here] = [world.list('copy'), world.described(), world.list('archive')]
  const hasSucceeded = world.send(one)
  const [after, described] = [world.list('copy'), world.described()]
  for (const file of described.flatMap((name) => world.pointOf(name).chain))
    expect(world.read(`copy/${file}`), 'a described point is whole').toEqual(gzipSync(file))
  expect(after.filter((file) => file.includes('partial'))).toEqual([])

  const newest = described.at(-1) ?? ''
  const isFresh = newest > (describedBefore.at(-1) ?? '') && world.pointOf(newest).isComplete
  const dailies = [...describedBefore, ...described].filter((name) => name.endsWith('backup'))
  const days = [...new Set(dailies.map((name) => world.pointOf(name).day))]
  const isExpired = (file: string): boolean =>
    days.filter((day) => day > world.pointOf(file).day).length > (file.includes('diff') ? ALL_DAYS : DAILY_DAYS)
  const dropped = before.filter((file) => !after.includes(file))
  for (const file of dropped) {
    expect(isFresh, `${file} left after a new, complete point`).toBe(true)
    expect(isExpired(file) || !describedBefore.includes(file.replace('.point', '')), `${file} has expired`).toBe(true)
    expect(here).not.toContain(file.replace('.point', ''))
  }
  if (hasSucceeded) {
    expect(newest).toBe(here.findLast((file) => /(?:diff|backup)$/.test(file)))
    expect(world.read('archive/.copied').toString()).toBe(`${newest.slice(10, 26)}\n`)
  }
  return dropped.length
}

test('each point of the copy is whole, leaves only after its time, and does leave', async () => {
  let dropped = 0
  const calm = { days: 1, points: [0, 0], isComplete: true, dropsPoints: true, mishap: 'none', event: '' } as const
  const property = fc.property(fc.array(step, { minLength: 8, maxLength: 14 }), (steps) => {
    const world = new World()
    for (const one of steps) {
      world.advance(one)
      dropped += checkRun(world, one)
    }
    const earlier = world.points.size
    const quiet: Step = { ...steps[0]!, ...calm, points: [...calm.points] }
    for (let day = 0; day <= DAILY_DAYS; day++) world.advance(quiet)
    checkRun(world, quiet)
    expect(world.list('copy').filter((file) => Number.parseInt(file) <= earlier)).toEqual([])
    expect(world.list('copy')).toEqual(world.list('archive').filter((file) => !file.includes('partial')))
  })
  await fc.assert(property, { numRuns: 12, endOnFailure: true })
  expect(dropped).toBeGreaterThan(20)
})

test('no point leaves the copy for a newer one that leaves a bucket out', () => {
  const world = new World()
  const calm = { mishap: 'none', victim: 0, event: '', eventAt: 0, order: '' } as const
  const one: Step = { ...calm, days: 1, points: [0], isComplete: true, dropsPoints: true }
  world.advance(one)
  expect(world.send(one)).toBe(true)
  const earlier = world.list('copy')
  world.leftOut = ['orders']
  for (let days = 0; days <= DAILY_DAYS; days++) world.advance(one)
  expect(world.send(one)).toBe(false)
  expect(world.list('copy')).toEqual([...earlier, ...world.list('archive').filter((file) => !file.includes('partial'))])
})
