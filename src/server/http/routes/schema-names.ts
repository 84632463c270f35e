// Names the schemas of the OpenAPI document. Client generators turn each name into a type, so a released name stays.
// A schema is recognized by its content, so two schemas with the same content cannot have different names.

import type { TSchema } from 'typebox'
import { CallersJson } from '../../../support/schemas/callers.ts'
import { CompactionJson } from '../../../support/schemas/compaction.ts'
import * as status from '../../../support/schemas/status.ts'
import * as batches from './batch-docs.ts'
import { RelayedJson, RelayJson } from './dev-relay.ts'
import { SwitchesJson, SwitchesSetJson } from './dev-repair.ts'
import { LostJson } from './dev-replica.ts'
import { IncrementJson, SumJson, UpdatedJson, UpdateJson } from './key-docs.ts'
import * as members from './members.ts'
import { DeletedJson } from './prefix-deletion.ts'
import { FloorJson, RaiseJson } from './revision-floor.ts'
import { SnapshotJson, TakeJson } from './snapshots.ts'
import * as schemas from '../openapi/schemas.ts'

export const NAMED_SCHEMAS: Readonly<Record<string, TSchema>> = {
  Problem: schemas.ProblemJson,

  Sibling: schemas.SiblingJson,
  SiblingList: schemas.SiblingsJson,
  IncrementRequest: IncrementJson,
  IncrementResult: SumJson,
  Collection: schemas.CollectionJson,
  UpdateRequest: UpdateJson,
  UpdateResult: UpdatedJson,

  KeyPage: schemas.PageJson,
  Item: schemas.ItemJson,
  PrefixDeletion: DeletedJson,
  SnapshotRequest: TakeJson,
  Snapshot: SnapshotJson,

  ChangesRequest: schemas.ChangesBody,
  ChangePage: schemas.ChangesJson,
  Change: schemas.ChangeJson,
  ChangedKey: schemas.ChangedKeyJson,
  DeletedKey: schemas.DeletedKeyJson,

  BatchRequest: batches.BatchJson,
  BatchOperation: batches.OperationJson,
  BatchResult: batches.ResultsJson,
  OperationResult: batches.ResultJson,
  TransactionRequest: batches.TransactionJson,
  TransactionOperation: batches.TransactionOperationJson,
  TransactionResult: batches.CommittedJson,

  BucketList: schemas.BucketsJson,
  Bucket: schemas.BucketsJson.properties.buckets.items,
  BucketSettings: schemas.BucketJson,
  BucketUpdate: schemas.BucketChangesJson,
  BucketSize: status.BucketSizeJson,
  BucketHints: schemas.BucketHintsJson,
  RevisionFloor: FloorJson,
  RevisionFloorUpdate: RaiseJson,

  Cluster: status.ClusterJson,
  Member: status.ClusterJson.properties.members.items,
  Finding: status.ClusterJson.properties.findings.items,
  Ring: status.RingJson,
  Placement: status.PlacementJson,
  Transfers: status.TransfersJson,
  MemberPlanRequest: members.planBody,
  MemberPlan: status.MemberPlanJson,
  MemberUpdate: members.attributesBody,
  LeaveRequest: members.leaveBody,
  MemberLeaveRequest: members.leaveMemberBody,
  MemberRemovalRequest: members.removeBody,
  MemberReplacementRequest: members.replaceBody,

  Hints: status.HintsJson,
  RepairStatus: status.RepairJson,
  RepairResult: status.RepairDoneJson,
  Compaction: CompactionJson,
  AcceptedLosses: status.AcceptedLossesJson,
  Loss: status.AcceptedLossesJson.properties.accepted.items,
  Stats: status.StatsJson,
  Overview: status.OverviewJson,
  HotKeys: status.HotKeysJson,
  Callers: CallersJson,
  Caller: CallersJson.properties.callers.items,

  Health: status.HealthJson,
  Readiness: status.ReadyJson,
  Identity: status.WhoamiJson,
  RedisSettings: status.RedisJson,
  OpenApiDocument: schemas.FreeJson,

  Links: status.LinksJson,
  LinksUpdate: schemas.DevLinksJson,
  LinksUpdateResult: schemas.LinksSetJson,
  RepairSwitches: status.DevRepairJson,
  RepairSwitchesUpdate: SwitchesJson,
  RepairSwitchesUpdateResult: SwitchesSetJson,
  ReplicaCopy: status.ReplicaCopyJson,
  LostCopy: LostJson,
  RelayRequest: RelayJson,
  RelayResult: RelayedJson,
}
