// The answer to a request that no route takes: 405 if its path has routes for other methods, and otherwise 404.

import { isKeyTarget, pathOf } from '../requests/key-target.ts'
import type { Problem } from '../errors/problems.ts'
import { quoted } from '../errors/wording.ts'

const KEYS = 'keys are at /v1/kv/{bucket}/{key}'
const SLASH = '(a / in a key is %2F)'
const BUCKET_PATH = /^\/v1\/kv\/[^/]+$/

/** `allowed` are the methods that have a route with this path. */
export function problemOfUnmatched(method: string, url: string, allowed: readonly string[]): Problem {
  const path = pathOf(url)
  if (allowed.length === 0) {
    const detail = `no route has the path ${quoted(path)}; ${KEYS} ${SLASH}, and /openapi.json lists all routes`
    return { code: 'unknown-route', detail }
  }
  const allow = allowed.join(', ')
  const note = isKeyTarget(url) && allowed.includes('POST') ? ` ${SLASH}` : ''
  const detail = BUCKET_PATH.test(path)
    ? `the path ${quoted(path)} lacks a bucket or a key; ${KEYS}. A bucket itself is configured or deleted at /v1/buckets/{bucket}, and this route only lists its keys or deletes them by prefix, with one of: ${allow}`
    : `${method} is not allowed on this route; use one of: ${allow}${note}`
  return { code: 'method-not-allowed', detail, headers: { allow } }
}
