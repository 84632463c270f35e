// Builds the last layer of a node: anti-entropy, hinted handoff, tombstone GC and the scheduler that runs them.

import { Seldom } from '../link/seldom.ts'
import { AntiEntropy } from '../repair/anti-entropy.ts'
import { ClosingLives } from '../repair/closing-lives.ts'
import { Collection } from '../repair/collection.ts'
import { ExchangeService } from '../repair/exchange-service.ts'
import { HintDelivery } from '../repair/hint-delivery.ts'
import { MovingOut } from '../repair/moving-out.ts'
import { registerRepairHandlers } from '../repair/peer-handlers.ts'
import { Refill } from '../repair/refill.ts'
import { ReportedClocks } from '../repair/reported-clocks.ts'
import type { ControlPlane } from './control-plane.ts'
import type { DataPlane } from './data-plane.ts'
import { Healer } from './healer.ts'
import { sendHint } from './hint-writes.ts'
import type { Lifecycle } from './lifecycle-hooks.ts'
import type { NodeOptions } from './options.ts'
import type { StorageLayer } from './storage-layer.ts'

export interface RepairLayer {
  readonly healer: Healer
}

export function buildRepairLayer(
  options: NodeOptions,
  lifecycle: Lifecycle,
  below: StorageLayer & ControlPlane & DataPlane,
): RepairLayer {
  const { clock, logger, limits, timings } = options
  const { storage, clusterView, indexes, filling, replica, writes, links, membership } = below
  const budgetMs = timings.healingBudgetMs
  const repair = { clock, directory: clusterView.current, storage, replica, indexes, reported: new ReportedClocks() }

  const refill = new Refill({
    storage,
    filling,
    directory: clusterView.required,
    isClockRight: below.peerClocks.mayHoldData,
    onHasAll: (digest) => membership.hasAll(digest),
  })
  const antiEntropy = new AntiEntropy({
    ...repair,
    peers: links,
    filling,
    refill,
    budgetMs,
    pageBytes: limits.exchangeBytesMax,
    ownShareMax: options.healing.ownShareMax,
  })
  const logLimiter = new Seldom(() => clock.monotonic())
  const handoff = new HintDelivery({
    self: options.name,
    storage,
    peers: links,
    budgetMs,
    concurrency: 16,
    now: () => clock.now(),
    onDelivered: (ageMs) => lifecycle.toLastHome.observe(ageMs / 1000),
    onPassedOver: ({ target, bucket, key }) => {
      if (logLimiter.isDue(target))
        logger.warn({ target, bucket, key }, 'a hint was not taken by its home; tried again')
    },
    send: (hint, withinMs) => sendHint(below.hintWrites, hint, withinMs),
  })
  const collection = new Collection({
    ...repair,
    clockBoundMs: timings.clockBoundMs,
    isClockOff: () => lifecycle.clockWatch.isOff,
    steadyNow: () => lifecycle.steadyTime.now(),
  })
  const closingLives = new ClosingLives({
    ...repair,
    antiEntropy,
    said: () => membership.eraSaid,
    say: (digest) => membership.endEra(digest),
    isWriting: (last) => writes.isAnyUpTo(last),
    endedLivesMax: limits.endedLivesMax,
    eraMsMin: timings.eraMsMin,
  })
  const healer = new Healer({
    options,
    background: lifecycle.background,
    directory: clusterView.required,
    storage,
    links,
    filling,
    antiEntropy,
    refill,
    handoff,
    collection,
    movingOut: new MovingOut({ ...repair, filling }),
    closingLives,
    indexes,
    readRepairs: below.readRepairs,
  })

  below.membershipChanges.subscribe(() => healer.onMembersChanged())
  registerRepairHandlers(below.requests, {
    exchange: new ExchangeService(repair),
    storage,
    handoffBytesMax: limits.handoffBytesMax,
    progress: () => healer.progress,
  })
  return { healer }
}
