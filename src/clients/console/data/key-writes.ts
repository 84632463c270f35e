// Saves and deletes a key so that only what the page has shown is replaced. `seen` is the state that the user acted on.

import { isConflict } from '../api/http.ts'
import type { Glance, KeyApi, KeyState, Version } from '../api/keys.ts'
import type { Mode } from '../api/types.ts'
import { isDataType } from './modes.ts'
import { type NewValue, remainingTtl } from './new-value.ts'

/** The key is no longer as the user saw it. */
export class KeyChanged extends Error {
  constructor(verb: 'written' | 'deleted', isInDoubt: boolean) {
    super(
      isInDoubt
        ? `Your earlier attempt may have been carried out. The key has changed, so nothing more was ${verb}`
        : `The key has changed since you read it, so nothing was ${verb}`,
    )
  }
}

export async function saveKey(api: KeyApi, mode: Mode, value: NewValue, seen: KeyState): Promise<void> {
  const { isInDoubt } = api
  const { expiry, body } = value
  const put = (headers: Readonly<Record<string, string>>, varying = {}): Promise<void> =>
    api
      .write({ method: 'PUT', headers: { ...value.headers, ...headers, ...basedOn(seen, mode) }, varying, body }, mode)
      .catch((error: unknown) => {
        throw isConflict(error) ? new KeyChanged('written', isInDoubt) : error
      })

  const isReplacing = seen.versions.length > 0
  const now = mode === 'siblings' && isReplacing ? await api.glance() : null
  // A delete leaves no sibling, so the write would undo it without a trace. A condition would prevent that too, but
  // would fail on the smaller side of a partition.
  if (now?.newest === null) throw new KeyChanged('written', isInDoubt)
  if (typeof expiry === 'string') return put(expiry === '' ? {} : { 'quorate-ttl': expiry })

  const putKeeping = (ttl: string): Promise<void> => put({}, { 'quorate-ttl': ttl })
  if (mode === 'siblings' || !isReplacing) return putKeeping(keptTtl(expiry, seen, now))
  // A touch leaves the ETag as it is, so only the node can keep the expiry exactly.
  return putKeeping('keep')
}

/** Without `seen`, it deletes whatever the key holds. Resolves with `gone` if the key had lost its value without it. */
export async function deleteKey(api: KeyApi, mode: Mode, seen: KeyState | null): Promise<'deleted' | 'gone'> {
  const { isInDoubt } = api
  try {
    await api.write({ method: 'DELETE', headers: seen ? basedOn(seen, mode) : {} }, mode)
    return 'deleted'
  } catch (error) {
    if (!isConflict(error)) throw error
    // A delete that is repeated after a lost answer fails the condition that its first attempt has passed.
    if ((await api.glance())?.newest === null) return isInDoubt ? 'deleted' : 'gone'
    throw new KeyChanged('deleted', isInDoubt)
  }
}

/**
 * The key's version now, if only its expiry tells it from the one that the user saw. No condition can detect that: a touch
 * keeps the ETag, and a context covers the elements of a set or map but not its expiry. So the key is read again.
 */
export async function renewalOf(api: KeyApi, mode: Mode, seen: KeyState): Promise<Version | null> {
  const [shown] = seen.versions
  // In a `siblings` bucket, a renewal is a new version, which survives the write.
  if (shown === undefined || mode === 'siblings') return null
  const { etag, versions } = await api.read('', isDataType(mode))
  const [now] = versions
  const failsCondition = 'if-match' in basedOn(seen, mode) && etag !== seen.etag
  return now === undefined || failsCondition || now.storedExpiry === shown.storedExpiry ? null : now
}

/** Ties a write to what the user saw. A concurrent write then survives it, or else this one is refused. */
export function basedOn({ context, etag, versions }: KeyState, mode: Mode): Record<string, string> {
  const causal = context === null || mode === 'atomic' || mode === 'counter' ? {} : { 'quorate-context': context }
  if (mode === 'siblings' || mode === 'set' || mode === 'map') return causal
  if (versions.length === 0) return { ...causal, 'if-none-match': '*' }
  return etag === null ? causal : { ...causal, 'if-match': etag }
}

/** The expiry of `base` holds until someone writes the key. After that, the one of the newest write does. */
function keptTtl(base: Version, seen: KeyState, now: Glance | null): string {
  const isCurrent = seen.versions.some(({ id }) => id === base.id) && (now === null || now.etag === seen.etag)
  const newestSeen = seen.versions.toSorted((a, b) => a.modifiedMs - b.modifiedMs).at(-1)
  return remainingTtl(isCurrent ? base : (now?.newest ?? newestSeen ?? base))
}
