// The JSON that `quorate plan-capacity --json` prints. Its field names are public, so each one is written out here:
// renaming a property of the planner must not change the output.

import type { NodeLoss } from '../../capacity/loss.ts'
import type { NodeLoad } from '../../capacity/machine.ts'
import type { Cost, CostModel, RequestCost } from '../../capacity/measured.ts'
import type { CapacityPlan, CapacityQuery } from '../../capacity/plan.ts'
import type { BackupPlan } from '../../capacity/transfer-times.ts'
import { pick } from '../../../core/pick.ts'

type Json = Record<string, unknown>

export function questionJson(query: CapacityQuery): Json {
  const { useCase, machine, safety, eviction, hotKey } = query
  return {
    useCase: {
      ...pick(useCase, 'items', 'keyBytes', 'valueBytes', 'writesPerSecond', 'readsPerSecond', 'createsPerSecond'),
      ...pick(useCase, 'peakFactor', 'lifetimeSeconds', 'monthlyGrowth'),
    },
    machine: pick(machine, 'memoryBytes', 'diskBytes', 'networkBytesPerSecond'),
    ...pick(query, 'months', 'zones', 'copies', 'nodes'),
    safety: pick(safety, 'loseNodes', 'loseZones', 'r', 'w'),
    ...pick(query, 'isDurable', 'awaySeconds', 'coreSpeed'),
    values: query.values ?? 'memory',
    eviction: eviction ? pick(eviction, 'maxBytes', 'fitShareMin') : null,
    hotKey: hotKey ? pick(hotKey, 'readShare', 'writeShare', 'localCacheMs') : null,
    figures: costModelJson(query.costModel),
  }
}

export function planJson(plan: CapacityPlan): Json {
  const { fleet, demand, cache, hotKey, diskValues } = plan
  return {
    fleet: pick(fleet, 'nodes', 'zones', 'copies'),
    demand: pick(demand, 'items', 'itemBytes', 'writesPerSecond', 'readsPerSecond', 'expiriesPerSecond'),
    load: loadJson(plan.load),
    limits: loadJson(plan.limits),
    ...pick(plan, 'tightest', 'fits', 'keepsQuorums', 'monthsLeft'),
    diskValues: diskValues && pick(diskValues, 'share', 'bytes', 'readsPerSecond'),
    eviction: cache && { ...pick(cache, 'budgetBytes', 'allItemsBytes'), fitShare: cache.share, fitItems: cache.items },
    hotKey: hotKey && {
      ...pick(hotKey, 'readsPerSecond', 'writesPerSecond'),
      replicaReadsPerSecond: pick(hotKey.replicaReads, 'unshared', 'coalesced', 'cached'),
    },
  }
}

export function lossJson(loss: NodeLoss): Json {
  return {
    ...pick(loss, 'hintSeconds', 'restartSeconds'),
    refillBytes: loss.rebuildBytes,
    refillSeconds: pick(loss.rebuildSeconds, 'calm', 'busy'),
    ...pick(loss, 'spareNodes', 'removedShare'),
    removedSeconds: pick(loss.removedSeconds, 'calm', 'busy'),
    expiredSeconds: loss.expiredSeconds,
  }
}

export function backupJson(backup: BackupPlan): Json {
  return {
    ...pick(backup, 'bytes', 'backupSeconds', 'restoreSeconds'),
    atomic: backup.atomic && pick(backup.atomic, 'backupSeconds', 'restoreSeconds'),
  }
}

function loadJson(load: NodeLoad): Json {
  return pick(load, 'memoryBytes', 'diskBytes', 'diskWritesPerSecond', 'cores', 'networkBytesPerSecond')
}

function costModelJson(costs: CostModel): Json {
  const cost = ({ each, perByte }: Cost): Json => ({ each, perByte })
  const requestCost = ({ once, copy }: RequestCost): Json => ({ once: cost(once), copy: cost(copy) })
  return {
    memory: cost(costs.memory),
    ...pick(costs, 'diskFactor', 'diskWriteFactor'),
    writeCpu: requestCost(costs.writeCpu),
    readCpu: requestCost(costs.readCpu),
    frameBytes: pick(costs.frameBytes, 'write', 'read'),
    clientBytes: pick(costs.clientBytes, 'write', 'read'),
    restart: cost(costs.restart),
    refill: cost(costs.rebuild),
    processBytes: costs.processBytes,
  }
}
