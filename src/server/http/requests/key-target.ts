// Converts between request targets and the names of buckets and keys. `namesOfTarget(keyPath(bucket, key))` returns the
// same names.

import type { FastifyRequest } from 'fastify'
import { checkNames } from '../../service/checks.ts'
import type { OptionQuery } from './request-headers.ts'

/** The fastify route, which is also the label of its metrics. */
export const KEY_ROUTE = '/v1/kv/:bucket/:key'
export const TOUCH_ROUTE: string = `${KEY_ROUTE}/touch`
export const LEASE_ROUTE: string = `${KEY_ROUTE}/lease`
export const INCREMENT_ROUTE: string = `${KEY_ROUTE}/increment`
export const UPDATE_ROUTE: string = `${KEY_ROUTE}/update`
export const WATCH_ROUTE: string = `${KEY_ROUTE}/watch`
/** The last segments of the routes below a key. */
const ACTIONS: readonly (string | null | undefined)[] = ['touch', 'increment', 'update', 'lease', 'watch']

export interface KeyParams {
  readonly bucket: string
  readonly key: string
}

export interface KeyRoute {
  Params: KeyParams
  Querystring: OptionQuery & Readonly<Partial<Record<'explain' | 'sibling' | 'after' | 'wait' | 'by', string>>>
}

export type HttpKeyRequest = FastifyRequest<KeyRoute>

/** Whether the service accepts both names. */
export function areNames({ bucket, key }: KeyParams): boolean {
  return checkNames(bucket, key) === null
}

/** Whether the target has the form of a key's path or of an action on it, even if its names are invalid. */
export function isKeyTarget(url: string): boolean {
  return keyParts(url) !== null
}

/** The decoded bucket and key, each null if it cannot be decoded. Null for any other path. */
function keyParts(url: string): readonly (string | null)[] | null {
  const [before, v1, kv, ...names] = pathOf(url).split('/').map(decodePart)
  const isKey = names.length === 2 || (names.length === 3 && ACTIONS.includes(names[2]))
  return before === '' && v1 === 'v1' && kv === 'kv' && isKey ? names : null
}

/** Decodes a path segment as the router does. Null if it is not percent-encoded UTF-8. */
export function decodePart(part: string): string | null {
  if (!part.includes('%')) return part
  try {
    return decodeURIComponent(part)
  } catch {
    return null
  }
}

/**
 * The bucket and key in a request target, or null. It works without the router, so also for requests that match no
 * route.
 */
export function namesOfTarget(url: string): KeyParams | null {
  const [bucket = null, key = null] = keyParts(url) ?? []
  return bucket === null || key === null ? null : { bucket, key }
}

export function keyPath(bucket: string, key: string): string {
  return `/v1/kv/${encodeURIComponent(bucket)}/${encodeURIComponent(key)}`
}

/**
 * Prepares a request target for the router. It removes scheme and authority (absolute form, RFC 9112, section 3.2.2)
 * and encodes a stray "#", at which the router would cut the key. Node's parser has already refused bytes outside
 * ASCII.
 */
export function normalTarget(url: string): string {
  const target = url.charCodeAt(0) === 0x2f ? url : url.replace(/^https?:\/\/[^/?#]*/i, '') || '/'
  return target.includes('#') ? target.replaceAll('#', '%23') : target
}

/** The target without its query. */
export function pathOf(url: string): string {
  const query = url.indexOf('?')
  return query < 0 ? url : url.slice(0, query)
}

/** A parameter of the route's path, before it is validated. */
export function pathParameter({ params }: { readonly params: unknown }, name: string): string | undefined {
  const value: unknown = typeof params === 'object' && params !== null ? Reflect.get(params, name) : undefined
  return typeof value === 'string' ? value : undefined
}
