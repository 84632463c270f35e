// Recognises a client that looks for its cluster on this machine, where none has been started.

import type { Endpoint } from './endpoint.ts'

const LOOPBACK_HOST = /^(?:localhost|127(?:\.\d+){3}|\[::1\])$/

/** Returns what to do if every address is local, has never led to a node and refuses connections. Otherwise null. */
export function noClusterAdvice(endpoints: readonly Endpoint[]): string | null {
  const isVacant = ({ url, wasReached, lastFailure }: Endpoint): boolean =>
    !wasReached && lastFailure?.code === 'ECONNREFUSED' && LOOPBACK_HOST.test(new URL(url).hostname)
  if (!endpoints.every(isVacant)) return null
  const urls = endpoints.map(({ url }) => url).join(', ')
  return `No node is running at ${urls}; start a local cluster with "npx quorate dev", or correct the URL`
}
