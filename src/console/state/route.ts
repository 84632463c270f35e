// The current screen, bucket and key, kept in the URL's fragment so that links, reloads and the back button work.

import { useEffect, useState } from 'preact/hooks'

export interface Route {
  readonly screen: string
  readonly bucket?: string | undefined
  readonly key?: string | undefined
}

export function hrefOf({ screen, bucket, key }: Route): string {
  const query = new URLSearchParams({ ...(bucket && { bucket }), ...(key && { key }) }).toString()
  return `#/${screen}${query && `?${query}`}`
}

export function go(route: Route): void {
  location.hash = hrefOf(route)
}

export function useRoute(): Route {
  const [hash, setHash] = useState(location.hash)
  useEffect(() => {
    const update = (): void => setHash(location.hash)
    update()
    addEventListener('hashchange', update)
    return () => removeEventListener('hashchange', update)
  }, [])
  const [, screen, query] = /^#\/?(\w*)\??(.*)$/s.exec(hash) ?? []
  const names = new URLSearchParams(query)
  return { screen: screen || 'overview', bucket: names.get('bucket') || undefined, key: names.get('key') || undefined }
}
