// The estimate of a bucket's keys and size. It asks every member, so it loads only while it is in view.

import { useEffect, useRef, useState } from 'preact/hooks'
import type { BucketSize } from '../../../support/schemas/status.ts'
import { readSize } from '../api/buckets.ts'
import { useLoad } from '../state/hooks.ts'
import { formatBytes, formatCompact, listed } from '../ui/format.ts'

const POLL_MS = 15_000

/** It loads again whenever `listing` is replaced. */
export function BucketEstimate({ bucket, listing }: { bucket: string; listing: unknown }) {
  const element = useRef<HTMLElement>(null)
  const [isInView, setInView] = useState(false)
  useEffect(() => {
    const observer = new IntersectionObserver((entries) => setInView(entries.at(-1)?.isIntersecting === true))
    if (element.current) observer.observe(element.current)
    return () => observer.disconnect()
  }, [])
  const { value, error, reload } = useLoad(
    async (signal) => (isInView ? readSize(bucket, signal) : undefined),
    [bucket, isInView],
    POLL_MS,
  )
  useEffect(reload, [listing])
  const missing = value?.unreported.length ? ` It was made without ${listed(value.unreported)}.` : ''
  return (
    <small ref={element} class="estimate" title={`An estimate, for one replica of each key.${missing}`}>
      {error ? 'size unknown' : value && inWords(value)}
    </small>
  )
}

function inWords({ keys, bytes }: BucketSize): string {
  if (keys === null || bytes === null) return 'size unknown'
  return `about ${formatCompact(keys)} ${keys === 1 ? 'key' : 'keys'}, ${formatBytes(bytes)}`
}
