// The JSON that `quorate plan-capacity --json` prints. Its field names are public, so each one is written out here:
// renaming a property of the planner must not change the output.

import type { Loss, Span } from '../capacity/loss.ts'
import type { NodeLoad } from '../capacity/machine.ts'
import type { Cost, CostModel, RequestCost } from '../capacity/measured.ts'
import type { Plan, CapacityQuery } from '../capacity/plan.ts'

type Json = Record<string, unknown>

export function questionJson(query: CapacityQuery): Json {
  const { useCase, machine, safety, eviction, hotKey } = query
  return {
    useCase: {
      items: useCase.items,
      keyBytes: useCase.keyBytes,
      valueBytes: useCase.valueBytes,
      writesPerSecond: useCase.writesPerSecond,
      readsPerSecond: useCase.readsPerSecond,
      createsPerSecond: useCase.createsPerSecond,
      peakFactor: useCase.peakFactor,
      lifetimeSeconds: useCase.lifetimeSeconds,
      monthlyGrowth: useCase.monthlyGrowth,
    },
    machine: {
      memoryBytes: machine.memoryBytes,
      diskBytes: machine.diskBytes,
      networkBytesPerSecond: machine.networkBytesPerSecond,
    },
    months: query.months,
    zones: query.zones,
    copies: query.copies,
    nodes: query.nodes,
    safety: { loseNodes: safety.loseNodes, loseZones: safety.loseZones, r: safety.r, w: safety.w },
    isDurable: query.isDurable,
    awaySeconds: query.awaySeconds,
    eviction: eviction ? { maxBytes: eviction.maxBytes, fitShareMin: eviction.fitShareMin } : null,
    hotKey: hotKey
      ? { readShare: hotKey.readShare, writeShare: hotKey.writeShare, localCacheMs: hotKey.localCacheMs }
      : null,
    figures: costModelJson(query.costModel),
  }
}

export function planJson(plan: Plan): Json {
  const { fleet, demand, cache, hotKey } = plan
  return {
    fleet: { nodes: fleet.nodes, zones: fleet.zones, copies: fleet.copies },
    demand: {
      items: demand.items,
      itemBytes: demand.itemBytes,
      writesPerSecond: demand.writesPerSecond,
      readsPerSecond: demand.readsPerSecond,
      expiriesPerSecond: demand.expiriesPerSecond,
    },
    load: loadJson(plan.load),
    limits: loadJson(plan.limits),
    tightest: plan.tightest,
    fits: plan.fits,
    keepsQuorums: plan.keepsQuorums,
    monthsLeft: plan.monthsLeft,
    eviction: cache && {
      budgetBytes: cache.budgetBytes,
      allItemsBytes: cache.allItemsBytes,
      fitShare: cache.share,
      fitItems: cache.items,
    },
    hotKey: hotKey && {
      readsPerSecond: hotKey.readsPerSecond,
      writesPerSecond: hotKey.writesPerSecond,
      replicaReadsPerSecond: {
        unshared: hotKey.replicaReads.unshared,
        coalesced: hotKey.replicaReads.coalesced,
        cached: hotKey.replicaReads.cached,
      },
    },
  }
}

export function lossJson(loss: Loss): Json {
  const span = ({ calm, busy }: Span): Json => ({ calm, busy })
  return {
    hintSeconds: loss.hintSeconds,
    restartSeconds: loss.restartSeconds,
    refillBytes: loss.rebuildBytes,
    refillSeconds: span(loss.rebuildSeconds),
    spareNodes: loss.spareNodes,
    removedShare: loss.removedShare,
    removedSeconds: span(loss.removedSeconds),
    expiredSeconds: loss.expiredSeconds,
  }
}

function loadJson({ memoryBytes, diskBytes, diskWritesPerSecond, cores, networkBytesPerSecond }: NodeLoad): Json {
  return { memoryBytes, diskBytes, diskWritesPerSecond, cores, networkBytesPerSecond }
}

function costModelJson(costs: CostModel): Json {
  const cost = ({ each, perByte }: Cost): Json => ({ each, perByte })
  const requestCost = ({ once, copy }: RequestCost): Json => ({ once: cost(once), copy: cost(copy) })
  return {
    memory: cost(costs.memory),
    diskFactor: costs.diskFactor,
    diskWriteFactor: costs.diskWriteFactor,
    writeCpu: requestCost(costs.writeCpu),
    readCpu: requestCost(costs.readCpu),
    frameBytes: { write: costs.frameBytes.write, read: costs.frameBytes.read },
    clientBytes: { write: costs.clientBytes.write, read: costs.clientBytes.read },
    restart: cost(costs.restart),
    refill: cost(costs.rebuild),
    processBytes: costs.processBytes,
  }
}
