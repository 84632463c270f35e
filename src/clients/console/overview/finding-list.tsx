// Shows findings: what is wrong, what to do, and the code by which the manual lists each.

import { hrefOf } from '../state/route.ts'
import { saidOnce } from '../ui/advice.ts'
import { Notice } from '../ui/parts.tsx'
import type { Finding } from './health.ts'

export function Advice({ finding: { advice, code, screen }, hasLink }: { finding: Finding; hasLink: boolean }) {
  return (
    <>
      {advice} {hasLink && screen && <a href={hrefOf({ screen: screen.toLowerCase() })}>Go to {screen}</a>}{' '}
      {code && <code>[{code}]</code>}
    </>
  )
}

/** For a screen that has the buttons of members itself. */
export function Alerts({ findings }: { findings: readonly Finding[] }) {
  if (findings.length === 0) return null
  return (
    <ul class="stack tight" aria-label="Alerts">
      {saidOnce(findings).map((finding) => (
        <li>
          <Notice tone={finding.tone}>
            <strong>{finding.what}</strong> <Advice finding={finding} hasLink={false} />
          </Notice>
        </li>
      ))}
    </ul>
  )
}
