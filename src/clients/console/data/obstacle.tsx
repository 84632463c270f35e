// The lasting reasons for which the node refuses writes to a bucket, and how the bucket's page marks them.

import type { BucketSize } from '../../../support/schemas/status.ts'
import { ApiError } from '../api/http.ts'
import type { Settings } from '../api/types.ts'
import { FAIL_OVER, RAISE_QUOTA } from '../ui/advice.ts'
import { formatBytes } from '../ui/format.ts'
import { Notice } from '../ui/parts.tsx'

/** Each is the code of the node's refusal. */
const OBSTACLES = ['forbidden', 'standby', 'bucket-full'] as const

export type Obstacle = (typeof OBSTACLES)[number] | 'none'

export function isObstacle(error: unknown): error is ApiError {
  return error instanceof ApiError && OBSTACLES.some((code) => code === error.code)
}

/** A standby ignores its quota. */
export function bucketObstacleOf({ standby, quotaBytes }: Settings, size: BucketSize | undefined): Obstacle {
  if (standby) return 'standby'
  const isAtCeiling = (size?.heldBytes ?? 0) >= (size?.ceilingBytes ?? Infinity)
  return quotaBytes && ((size?.bytes ?? 0) >= quotaBytes || isAtCeiling) ? 'bucket-full' : 'none'
}

export function ObstacleTag({ obstacle }: { obstacle: Obstacle }) {
  if (obstacle !== 'standby' && obstacle !== 'bucket-full') return null
  return <span class="tag obstacle">{obstacle === 'standby' ? 'Standby' : 'Full'}</span>
}

export function ObstacleNotice(props: {
  obstacle: Obstacle
  settings: Settings
  size: BucketSize | undefined
  isAdmin: boolean
}) {
  const { obstacle, settings, size, isAdmin } = props
  const asked = isAdmin ? '' : 'ask an administrator to '
  if (obstacle === 'standby')
    return (
      <Notice tone="warn">
        <strong>This bucket is a standby, so only a mirror may change its keys.</strong>{' '}
        {`Write to the mirror’s source, or ${asked}${FAIL_OVER} to fail over.`}
      </Notice>
    )
  if (obstacle !== 'bucket-full') return null
  const quotaBytes = settings.quotaBytes ?? 0
  const bytes = size?.bytes ?? 0
  const use =
    bytes < quotaBytes
      ? `With its deleted keys and overhead it takes about ${formatBytes(size?.heldBytes ?? 0)}, and its quota allows ${formatBytes(size?.ceilingBytes ?? 0)} for that. Wait for deleted keys to be purged, delete others`
      : `It holds about ${formatBytes(bytes)}, and its quota is ${formatBytes(quotaBytes)}. Delete keys`
  return (
    <Notice tone="warn">
      <strong>This bucket is full, so writes that add data are refused.</strong> {`${use}, or ${asked}${RAISE_QUOTA}.`}
    </Notice>
  )
}
