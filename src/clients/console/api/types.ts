// The public JSON responses that the console reads, under short names.

import type { BucketSettings } from '../../client/api/types.ts'

export type { BucketInfo as Bucket, BucketSettings as Settings, Level } from '../../client/api/types.ts'
export type {
  ClusterEvent,
  ClusterStatus as Cluster,
  Identity,
  KeyPlacement as Placement,
  MemberPlan as Plan,
  MemberStatus as Member,
  Overview,
  RingStatus as Ring,
  Vitals,
} from '../../../support/schemas/status.ts'

export type Mode = BucketSettings['conflict']
