// The warnings that a node logs at start about settings that work but are unsafe, or that its machine cannot honor.

import type { Settings } from '../../../support/config/settings.ts'
import { HTTP_LIMITS } from '../../../server/http/limits.ts'
import type { PermissionReport } from '../../../server/io/data-directory.ts'
import type { DescriptorBudget, Descriptors } from '../../../server/io/descriptor-budget.ts'
import { machineMemory } from '../../../server/io/machine-memory.ts'
import type { Logger } from '../../../support/telemetry/log.ts'
import type { Endpoint } from './listen-addresses.ts'

/**
 * The shortest secret that causes no warning: 128 bits if it is random. Every secret in the list must be this long,
 * because a peer may authenticate with any of them.
 */
const SECRET_BYTES_MIN = 16

export function warnOfWeakSecret(
  logger: Logger,
  secrets: readonly string[],
  endpoints: readonly Pick<Endpoint, 'listening' | 'isLoopback'>[],
): void {
  const exposed = endpoints.filter(({ isLoopback }) => !isLoopback).map(({ listening }) => listening)
  if (exposed.length === 0 || secrets.every((secret) => Buffer.byteLength(secret) >= SECRET_BYTES_MIN)) return
  logger.warn(
    { listening: exposed },
    `listening beyond loopback with a short secret: one of fewer than ${SECRET_BYTES_MIN} bytes can be guessed. Give every node the same random secret (QUORATE_SECRET or QUORATE_SECRET_FILE)`,
  )
}

export function warnOfSecretRollout(logger: Logger, { secretRollout }: Settings): void {
  if (secretRollout === 'off') return
  const next = secretRollout === 'accept' ? 'with --secret-rollout send' : 'without --secret-rollout'
  logger.warn(
    { secretRollout },
    `peers without the secret are still accepted. Once all nodes run like this one, restart them ${next}`,
  )
}

export function warnOfTokensInPlainText(
  logger: Logger,
  { authFile, tlsCert, allowPlainHttp }: Settings,
  { listening, isLoopback }: Pick<Endpoint, 'listening' | 'isLoopback'>,
): void {
  if (authFile === null || isLoopback || (tlsCert !== null && !allowPlainHttp)) return
  const advice =
    tlsCert === null ? 'Set --tls-cert and --tls-key' : 'Remove --allow-plain-http once all clients use HTTPS'
  logger.warn({ listening }, `serving plain HTTP beyond loopback: anyone on the network can read the tokens. ${advice}`)
}

export function warnOfMemoryShortage(logger: Logger, settings: Settings): void {
  // The settings of a supervised member hold its share of the budget.
  const memoryBytesMax = settings.memoryBytesMax * (settings.processes === 'auto' ? 1 : settings.processes)
  const memoryBytes = machineMemory().bytes
  if (memoryBytesMax <= memoryBytes) return
  logger.warn(
    { memoryBytesMax, memoryBytes },
    'there is less memory than --memory-bytes-max: the system may kill this node before it refuses writes. Lower the setting',
  )
}

export function warnOfDescriptorShortage(logger: Logger, { limit }: Descriptors, budget: DescriptorBudget): void {
  if (budget.clientConnectionsMax >= HTTP_LIMITS.connectionsMax) return
  logger.warn(
    { openFilesMax: limit, ...budget },
    'the limit on open files lowers the number of client connections. Raise it (ulimit -n, LimitNOFILE) to serve more',
  )
}

export function reportPermissions(logger: Logger, { restricted, exposed }: PermissionReport): void {
  if (restricted.length > 0)
    logger.info({ paths: restricted.length }, 'removed group and other permissions from existing data')
  if (exposed.length > 0)
    logger.warn(
      { files: exposed.length, example: exposed[0] },
      'other users can access data files, and this user cannot change their mode. Run chmod go= on them as their owner',
    )
}
