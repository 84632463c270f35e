// The steps that can follow a history. The faults of single messages are not here: the network offers them while a step
// runs (`network.ts`).

import { CALL_KINDS, CALL_NAMES, type CallKind, type CallName } from './calls.ts'
import type { Node } from './node.ts'
import { CLOCK_BOUND_MS, type NodeName, NODES } from './setup.ts'
import type { World } from './world.ts'

export interface Step {
  readonly text: string
  /** A `message` step is a fault of a message that the step before it has sent. */
  readonly kind: 'call' | 'retry' | 'message' | 'failure' | 'return' | 'progress'
  readonly call?: CallName
  readonly isPossible?: (world: World) => boolean
  /** Whether the search leaves the step out, because it can do nothing or another one stands for it. */
  readonly isRedundant?: (world: World) => boolean
  readonly run?: (world: World) => Promise<void> | void
}

const SKEW_MS = 400
/** A tombstone is purged twice the clock bound after it was written, on a clock that may be behind. */
const PURGE_MS = 4 * CLOCK_BOUND_MS

const FIXED_STEPS: readonly Step[] = [
  ...CALL_NAMES.flatMap((call) => ([0, 1] as const).flatMap((at) => NODES.map((node) => callStep(at, call, node)))),
  ...([0, 1] as const).flatMap((at) => NODES.map((node) => retryStep(at, node))),
  ...([0, 1] as const).map(refusalStep),
  ...NODES.flatMap(nodeSteps),
  failure('all nodes restart', (world) => world.restart(world.network.nodes)),
  progress('a second passes', ({ time }) => time.runFor(1100)),
  progress('six minutes pass', ({ time }) => time.runFor(360_000)),
  { ...progress('the replicas repair', ({ repair }) => repair.run()), isRedundant: isRepaired },
  {
    ...progress('the replicas repair and purge', purge),
    isPossible: ({ network }) => network.nodes.every((node) => network.isUp(node)),
    isRedundant: (world) => isHealthy(world) || !hasGarbage(world),
  },
]

/** All steps that are possible now, apart from the faults of messages. */
export function stepsIn(world: World): Step[] {
  const delayed = new Set(world.network.delayed.map(({ name }) => name))
  return [...FIXED_STEPS.filter(({ isPossible }) => isPossible?.(world) !== false), ...delayed.values().map(arrivalOf)]
}

function callStep(at: 0 | 1, call: CallName, name: NodeName): Step {
  const kind: CallKind = CALL_KINDS[call]
  return {
    text: `${'AB'[at]} calls ${call} through ${name}`,
    kind: 'call',
    call,
    isPossible: ({ clients, network }) => !clients[at].isBusy && !network.node(name).process.isPaused,
    isRedundant: (world) =>
      (at === 1 && !world.clients[0].isBusy) ||
      isUseless(world, world.network.node(name), kind) ||
      (kind.sends !== undefined && world.rules.calls.every(({ value }) => value === null)),
    run: (world) => world.call(world.clients[at], call, world.network.node(name)),
  }
}

function retryStep(at: 0 | 1, name: NodeName): Step {
  return {
    text: `${'AB'[at]} retries through ${name}`,
    kind: 'retry',
    isPossible: ({ clients, network }) => clients[at].write?.mayRetry === true && !network.node(name).process.isPaused,
    isRedundant: (world) => isUseless(world, world.network.node(name), world.clients[at].write?.call.kind),
    run: async (world) => {
      const { write } = world.clients[at]
      if (write) await world.retry(write, world.network.node(name))
    },
  }
}

function refusalStep(at: 0 | 1): Step {
  const refuse = async ({ clients }: World): Promise<void> => {
    const { write } = clients[at]
    await write?.prepareRetry()
    if (write?.mayRetry) write.refuse()
  }
  return {
    ...failure(`a proxy refuses the retry of ${'AB'[at]}`, refuse),
    isPossible: ({ clients }) => clients[at].write?.mayRetry === true,
  }
}

function nodeSteps(name: NodeName): Step[] {
  const of = ({ network }: World): Node => network.node(name)
  const ofNode = (step: Step): Step => ({
    ...step,
    isRedundant: (world) => hasTwin(world, of(world)) || step.isRedundant?.(world) === true,
    run: (world) => {
      world.touched.add(of(world))
      return step.run?.(world)
    },
  })
  const skew = (what: string, offsetMs: number): Step => ({
    ...failure(`the clock of ${name} is ${SKEW_MS} ms ${what}`, (world) => void (of(world).offsetMs = offsetMs)),
    isPossible: (world) => world.calls === 0 && isHealthy(world),
    isRedundant: () => false,
  })
  const steps: Step[] = [
    skew('ahead', SKEW_MS),
    skew('behind', -SKEW_MS),
    failure(`${name} restarts`, (world) => world.restart([of(world)])),
    {
      ...failure(`${name} is cut off`, (world) => world.network.cut(of(world))),
      isPossible: (world) => !world.network.cutOff.has(of(world)),
      isRedundant: () => false,
    },
    {
      text: `${name} is linked again`,
      kind: 'return',
      isPossible: (world) => world.network.cutOff.has(of(world)),
      run: (world) => world.network.link(of(world)),
    },
    {
      text: `${name} resumes`,
      kind: 'return',
      isPossible: (world) => of(world).process.isPaused,
      run: (world) => world.network.resume(of(world)),
    },
  ]
  return steps.map(ofNode)
}

function arrivalOf(name: string): Step {
  const run = ({ network }: World): void => {
    const message = network.delayed.find((one) => one.name === name)
    if (message) network.release(message)
  }
  return { text: `${name} arrives`, kind: 'return', run }
}

function failure(text: string, fail: NonNullable<Step['run']>): Step {
  const run = (world: World): Promise<void> | void => {
    world.noteFault(text, [])
    return fail(world)
  }
  return { text, kind: 'failure', isRedundant: isHealthy, run }
}

function progress(text: string, run: NonNullable<Step['run']>): Step {
  return { text, kind: 'progress', isRedundant: isHealthy, run }
}

async function purge({ time, repair }: World): Promise<void> {
  await time.runFor(PURGE_MS)
  repair.run()
  repair.purge()
}

/** Until the first fault, no attempt is left anywhere, so time, restarts and purges have nothing to act on. */
function isHealthy({ faults }: World): boolean {
  return faults.length === 0
}

function isRepaired({ network, repair }: World): boolean {
  const up = network.nodes.filter((node) => network.isUp(node))
  const [first, ...others] = repair.primaries.filter((node) => up.includes(node)).map((node) => repair.clockAt(node))
  return others.every((clock) => first?.equals(clock)) && up.every(({ storage }) => storage.hints.count === 0)
}

function hasGarbage({ keyStates }: World): boolean {
  return keyStates.some(
    ({ versions, tokenTombstones }) =>
      tokenTombstones.length > 0 ||
      versions.some(({ content, expiresAtMs }) => content === null || expiresAtMs !== null),
  )
}

/** A node that is cut off refuses every write that needs a second replica. */
function isUseless(world: World, node: Node, kind: CallKind | undefined): boolean {
  return hasTwin(world, node) || (world.network.cutOff.has(node) && kind?.w !== 1)
}

/** Replicas that no fault has named yet count as interchangeable, so the first of them stands for all. */
function hasTwin({ repair: { primaries }, touched }: World, node: Node): boolean {
  return primaries.includes(node) && !touched.has(node) && primaries.find((other) => !touched.has(other)) !== node
}
