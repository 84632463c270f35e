// The audit line of a Redis command: one for a command that deletes many keys, or that is slow.

import type { AuditLog } from '../service/audit-log.ts'
import { MANY_KEYS } from '../service/deletion-counts.ts'
import type { AuditNote } from './commands/command.ts'
import { isFailure } from './failures.ts'
import type { Target } from './key-operation.ts'
import { type Reply, ReplyError } from './reply.ts'
import { type Outgoing, sizeOf } from './reply-writer.ts'

export interface EndedCommand extends Outgoing, AuditNote {
  readonly command: string
  readonly target: Target
  /** The size of its words. For EXEC, those of the whole transaction. */
  readonly requestBytes: number
}

/** Writes the command's line, if it deserves one. */
export function auditCommand(audit: AuditLog, ended: EndedCommand, reply: Reply, ms: number): void {
  const { command, target, requestBytes, waitsOnPurpose } = ended
  const deleted = ended.deleted ?? manyDeleted(command, reply)
  if (deleted === undefined && (waitsOnPurpose || !audit.isSlow(ms))) return
  const isWritten = audit.write(deleted === undefined ? 'slow' : 'deletion', {
    tokenName: target.principal.name,
    operation: command.toUpperCase(),
    bucket: command === 'flushall' ? undefined : target.bucket,
    client: target.caller.address,
    status: statusOf(reply),
    deleted,
    requestBytes,
    responseBytes: ended.reply === null ? 0 : sizeOf(ended),
    ms,
  })
  // A flush subtracts its keys as it goes.
  if (!isWritten || deleted === undefined || ended.deleted !== undefined) return
  const { principal, bucket, caller } = target
  audit.deletions.subtract({ tokenName: principal.name, bucket, client: caller.address }, deleted)
}

function manyDeleted(command: string, reply: Reply): number | undefined {
  const isMany = typeof reply === 'number' && reply >= MANY_KEYS
  return isMany && (command === 'del' || command === 'unlink') ? reply : undefined
}

function statusOf(reply: Reply): number {
  if (isFailure(reply)) return 503
  return reply instanceof ReplyError ? 400 : 200
}
