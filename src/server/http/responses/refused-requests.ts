// Requests that fail before they reach the coordinator: the problems for fastify's own errors, and the receipt of a
// refused request on a key. Such a receipt reports that no replica was asked.

import type { NodeApi } from '../../node/node.ts'
import { areNames, type KeyParams } from '../requests/key-target.ts'
import type { Problem, ProblemCode } from '../errors/problems.ts'
import { formatReceipt } from './receipt.ts'

/** Null if the error is not one of fastify's client errors. */
export function problemOfFastifyError(error: unknown): Problem | null {
  if (!(error instanceof Error)) return null
  const code: unknown = Reflect.get(error, 'code')
  const status: unknown = Reflect.get(error, 'statusCode')
  switch (code) {
    case 'FST_ERR_BAD_URL':
      return { code: 'bad-url', detail: 'the path is not valid percent-encoded UTF-8; a literal % is %25' }
    case 'FST_ERR_MAX_PARAM_LENGTH':
      return { code: 'key-too-long', detail: 'a part of the path is too long' }
    case 'FST_ERR_CTP_INVALID_MEDIA_TYPE':
      return { code: 'unsupported-media-type', detail: 'Content-Type is malformed; send application/json' }
    default:
      // Fastify's other client errors are about the body.
      if (typeof status === 'number' && status >= 400 && status < 500)
        return { code: 'bad-body', detail: `the body could not be read: ${error.message}` }
      return null
  }
}

/** With these problems, the node may not know a key's replicas. */
const UNPLACEABLE: readonly ProblemCode[] = ['not-ready', 'internal']

/**
 * Returns the receipt of a refused request on a key. `names` is null if the key's path could not be decoded, or if the
 * caller may not read the bucket.
 */
export function refusalReceipt(node: NodeApi, names: KeyParams | null, code: ProblemCode): string {
  if (names === null || UNPLACEABLE.includes(code) || !areNames(names) || !node.readiness().ready)
    return emptyReceipt(node)
  const { bucket, key } = names
  const n = Math.min(node.getBucket(bucket).settings.n, node.status.cluster().members.length)
  return emptyReceipt(node, n, node.status.place(bucket, key).ring)
}

/** Returns a receipt that reports no replies. Leave out `n` and `ring` if the key's replicas are unknown. */
export function emptyReceipt({ name }: NodeApi, n: number = 0, ring: number = 0): string {
  return formatReceipt({ n, required: 0, replied: 0, hinted: 0, durable: 0, guarantee: 'eventual', node: name, ring })
}
