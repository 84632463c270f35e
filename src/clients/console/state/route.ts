// The current screen, member, bucket, and folder or key, kept in the URL's fragment so that links, reloads and the back
// button work.

import { useLayoutEffect, useState } from 'preact/hooks'
import type { Member } from '../api/types.ts'
import { dropEdit } from './unsaved.ts'

export interface Route {
  readonly screen: string
  readonly member?: string | undefined
  readonly bucket?: string | undefined
  readonly folder?: string | undefined
  readonly key?: string | undefined
}

export function hrefOf({ screen, member, bucket, folder, key }: Route): string {
  const query = new URLSearchParams({
    ...(member && { member }),
    ...(bucket && { bucket }),
    ...(folder && { folder }),
    ...(key && { key }),
  }).toString()
  return `#/${screen}${query && `?${query}`}`
}

/** The address of the member's own console, or null if it is unreachable or advertises no HTTP address. */
export function consoleOf({ status, clientUrl }: Member): string | null {
  return status !== 'unreachable' && /^https?:\/\//.test(clientUrl) ? `${clientUrl}/console` : null
}

export function go(route: Route): void {
  location.hash = hrefOf(route)
}

export function useRoute(): Route {
  const [hash, setHash] = useState(location.hash)
  useLayoutEffect(() => {
    // A change of the fragment cannot be prevented, so the old route stays on the screen until the user has answered.
    const update = (): void => {
      if (location.hash === hash) return
      dropEdit(
        () => setHash(location.hash),
        () => (location.hash = hash),
      )
    }
    update()
    addEventListener('hashchange', update)
    return () => removeEventListener('hashchange', update)
  }, [hash])
  const [, screen, query] = /^#\/?(\w*)\??(.*)$/s.exec(hash) ?? []
  const names = new URLSearchParams(query)
  const [member, bucket, folder, key] = ['member', 'bucket', 'folder', 'key'].map(
    (name) => names.get(name) || undefined,
  )
  return { screen: screen || 'overview', member, bucket, folder, key }
}
