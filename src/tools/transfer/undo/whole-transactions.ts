// Refuses an undo that could leave half a transaction. The archive does not know which keys one transaction wrote, so the
// changes of an atomic bucket are undone all together, or not at all.

import { CommandError, EXIT } from '../../command/exit-status.ts'
import { counted, quote } from '../../command/text.ts'
import { commandOf, type UndoOptions } from './options.ts'
import type { BucketPlan } from './plan.ts'

/** Returns null if no key of an atomic bucket would stay, or if `--skip-changed` accepts that. */
export function refusalOf(plans: readonly BucketPlan[], options: UndoOptions): CommandError | null {
  const blocked = options.skipChanged ? [] : plans.filter(isBlocked)
  if (blocked.length === 0) return null
  const lines = ['nothing was undone, because that could leave half a transaction']
  for (const plan of blocked) lines.push(explain(plan, options))
  const others = plans.filter((plan) => !blocked.includes(plan)).map(({ target }) => target.bucket.name)
  if (others.length > 0) lines.push(`to undo the other buckets, run ${commandOf({ ...options, bucket: others })}`)
  return new CommandError(lines.join('\n'), EXIT.quorumNotMet)
}

/** A list that chooses nothing to write splits nothing. */
function isBlocked({ target, staying, hasWrites }: BucketPlan): boolean {
  return target.bucket.isAtomic && (staying.changed + staying.created > 0 || (staying.unlisted > 0 && hasWrites))
}

/** The advice has that bucket alone, because in the others `--prune` would delete new keys that are good. */
function explain({ target, staying }: BucketPlan, options: UndoOptions): string {
  const { changed, created, unlisted } = staying
  const causes = [
    ...(changed > 0 ? [`${counted(changed, 'key')} changed again`] : []),
    ...(created > 0 ? [`the stretch created ${counted(created, 'key')}`] : []),
    ...(unlisted > 0 ? [`the list lacks ${counted(unlisted, 'changed key')}`] : []),
  ]
  const skipChanged = changed + unlisted > 0
  const effects = [
    ...(created > 0 ? ['delete the created keys too'] : []),
    ...(skipChanged ? ['accept half a transaction for the keys that stay'] : []),
  ]
  const prune = options.prune === true || created > 0
  const command = commandOf({ ...options, bucket: [target.bucket.name], prune, skipChanged })
  return `in the atomic bucket ${quote(target.bucket.name)}, ${causes.join(', and ')}; to ${effects.join(', and ')}, run ${command}`
}
