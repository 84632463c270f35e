// The guided walk: a cart during a partition. Every step makes real requests, and reports what the cluster answered.

import type { Links } from '../../../support/schemas/status.ts'
import { request } from '../api/http.ts'
import type { Settings } from '../api/types.ts'
import { delay } from '../state/hooks.ts'
import { counted, listed, subject } from '../ui/format.ts'
import { between, BUCKET, type KeyRequest, lab, readLinks, readPlacement, relay, type Result, setCuts } from './lab.ts'

const WAIT_MS = 60_000

type Side = readonly [string, ...string[]]

/** What the steps hand on to each other. */
export interface Walk {
  readonly key: string
  /** The side with one primary replica, and a fallback if the cluster has one. */
  readonly phone: Side
  readonly laptop: Side
  /** The context that Alice's devices last read. */
  readonly context?: string | undefined
  readonly siblings?: readonly string[]
}

export interface Step {
  readonly title: string
  readonly button: string
  /** It is shown only until the step has run, so the outcome must not depend on it. */
  readonly intro: (walk: Walk) => string
  readonly run: (walk: Walk) => Promise<{ readonly outcome: string } & Partial<Walk>>
}

/** Heals the network, and chooses a fresh key and the two sides of the partition. */
export async function prepare(): Promise<Walk> {
  const { unreached } = await readLinks()
  if (unreached.length > 0)
    throw new Error(`The walk needs every member, but ${subject(unreached, 'is', 'are')} down or not in dev mode.`)
  const { conflict } = await request<Settings>(`v1/buckets/${BUCKET}`)
  if (conflict !== 'siblings')
    throw new Error(
      `The walk needs siblings, but the bucket "${BUCKET}" has the mode ${conflict}. Delete it under Data.`,
    )
  const key = `cart-${Date.now().toString(36).slice(-5)}`
  const { preferenceList, fallbacks } = await readPlacement(key)
  const [first, second, ...others] = preferenceList
  if (first === undefined || second === undefined)
    throw new Error('The walk needs two replicas or more. Start the cluster with "quorate dev --nodes 5".')
  await heal()
  lab.set({ key })
  return { key, phone: [first, ...fallbacks.slice(0, 1)], laptop: [second, ...others, ...fallbacks.slice(1)] }
}

export const STEPS: readonly Step[] = [
  {
    title: 'Fill the cart',
    button: 'Add milk',
    intro: () => 'Alice puts milk in her cart. Her phone and her laptop both show it.',
    run: async ({ key, phone }) => {
      const { context, exchange } = await must(phone[0], { method: 'PUT', key, text: 'milk', w: 'all' })
      return {
        context,
        outcome: `${counted(exchange.receipt?.replied ?? 0, 'replica')} stored “milk”. The response has a context, which says what a device has seen.`,
      }
    },
  },
  {
    title: 'Split the network',
    button: 'Cut the links',
    intro: ({ phone, laptop }) => `A switch fails, and separates ${listed(phone)} from ${listed(laptop)}.`,
    run: async ({ phone, laptop }) => {
      const cut = between(phone, laptop)
      await setCuts(cut)
      await until('the members to notice the cut', ({ members }) =>
        cut.every((pair) =>
          members.every(
            ({ name, unreachable }) => !pair.includes(name) || pair.some((end) => unreachable.includes(end)),
          ),
        ),
      )
      return { outcome: 'Each side now takes the other for dead. Clients can still reach both.' }
    },
  },
  {
    title: 'Write on one side',
    button: 'Add eggs on the phone',
    intro: ({ phone }) => `Her phone reaches ${phone[0]}, on the side that has only one of the cart’s replicas.`,
    run: async ({ key, phone, context }) => {
      const { exchange } = await must(phone[0], { method: 'PUT', key, text: 'milk, eggs', context, ...quorumOf(phone) })
      const fallback = exchange.replicas.find(({ answer }) => answer === 'hinted')
      return {
        outcome: fallback
          ? `The phone’s write succeeded with a sloppy quorum. ${fallback.node} took it as a fallback, and keeps a hint for a replica that it cannot reach.`
          : 'The phone’s write succeeded with W=1. With more members than replicas, a fallback would have made a quorum of two.',
      }
    },
  },
  {
    title: 'Write on the other side',
    button: 'Add bread on the laptop',
    intro: ({ laptop }) => `Her laptop reaches ${laptop[0]}. It has seen only the milk, so it sends the same context.`,
    run: async ({ key, phone, laptop, context }) => {
      await must(laptop[0], { method: 'PUT', key, text: 'milk, bread', context, ...quorumOf(laptop) })
      const here = await must(phone[0], { method: 'GET', key, ...quorumOf(phone) })
      const there = await must(laptop[0], { method: 'GET', key, ...quorumOf(laptop) })
      return {
        outcome: `The laptop’s write succeeded too. Now the phone reads ${quoted(here.values)}, and the laptop ${quoted(there.values)}.`,
      }
    },
  },
  {
    title: 'Heal the network',
    button: 'Heal the links',
    intro: () => 'The switch comes back. Watch the members reconnect and hand off their hints.',
    run: async () => {
      const hadHints = hasHints(await readLinks())
      await heal()
      await until('the hints to be delivered', (links) => !hasHints(links))
      return {
        outcome: hadHints
          ? 'Every hint has reached its replica. This is hinted handoff.'
          : 'The members are connected again.',
      }
    },
  },
  {
    title: 'Read the cart',
    button: 'Read the cart',
    intro: () => 'The two writes were concurrent: neither had seen the other.',
    run: async ({ key, laptop }) => {
      const { values, context } = await must(laptop[0], { method: 'GET', key, r: 'all' })
      return {
        context,
        siblings: values,
        outcome: `Neither write overwrote the other. The read returns ${counted(values.length, 'sibling')}, ${quoted(values)}, so no item is lost.`,
      }
    },
  },
  {
    title: 'Merge the siblings',
    button: 'Merge and write back',
    intro: () =>
      'The shop knows how to merge carts: it takes every item. It writes the result with the context of that read.',
    run: async ({ key, phone, laptop, context, siblings = [] }) => {
      const text = [...new Set(siblings.flatMap((cart) => cart.split(', ')))].sort().join(', ')
      await must(laptop[0], { method: 'PUT', key, text, context, w: 'all' })
      const { values } = await must(phone[0], { method: 'GET', key, r: 'all' })
      return {
        outcome: `The merged cart was written with the context of the read, so it replaced both siblings. Every replica now has ${quoted(values)}.`,
      }
    },
  },
]

/** A side of one member cannot have a quorum of two. */
function quorumOf(side: Side): Pick<KeyRequest, 'r' | 'w' | 'sloppy'> {
  const level = Math.min(2, side.length)
  return { r: level, w: level, sloppy: true }
}

async function must(member: string, keyRequest: KeyRequest): Promise<Result> {
  const result = await relay(member, keyRequest)
  if (result.error) throw result.error
  return result
}

async function heal(): Promise<void> {
  await setCuts([])
  await until('the members to reconnect', ({ members }) => members.every(({ unreachable }) => unreachable.length === 0))
}

async function until(what: string, holds: (links: Links) => boolean): Promise<void> {
  for (const endMs = Date.now() + WAIT_MS; !holds(await readLinks()); await delay(500))
    if (Date.now() > endMs) throw new Error(`The walk gave up waiting for ${what}. Check that every member is running.`)
}

function hasHints({ members }: Links): boolean {
  return members.some(({ hints }) => hints.length > 0)
}

function quoted(values: readonly string[]): string {
  return listed(values.map((value) => `“${value}”`)) || 'nothing'
}
