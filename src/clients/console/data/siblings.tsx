// The siblings of a key side by side, and the two ways to resolve them: keep one, or write a merged value.

import { useState } from 'preact/hooks'
import type { KeyApi, Version } from '../api/keys.ts'
import { Button, Notice } from '../ui/parts.tsx'
import { ValueView } from './value-view.tsx'

/** A key may have a hundred large siblings, so they are rendered a few at a time. */
const SHOWN_STEP = 6

interface Props {
  readonly api: KeyApi
  readonly versions: readonly Version[]
  readonly isWritable: boolean
  readonly isBusy: boolean
  readonly onKeep: (version: Version) => void
  readonly onMerge: (base: Version) => void
}

export function Siblings({ api, versions, isWritable, isBusy, onKeep, onMerge }: Props) {
  const [shown, setShown] = useState(SHOWN_STEP)

  const newestFirst = versions.toSorted((a, b) => b.modifiedMs - a.modifiedMs)
  return (
    <>
      <Notice tone="warn">
        <strong>This key has {versions.length} siblings.</strong> They were written without seeing each other, so all
        were kept.
        {isWritable && ' Keep one or write a merged value. Either replaces all of them.'}
      </Notice>
      <div class="siblings">
        {newestFirst.slice(0, shown).map((version, index) => (
          <section key={version.id} class="sibling stack tight" aria-label={`Sibling ${index + 1}`}>
            <h3>
              Sibling {index + 1} {index === 0 && <span class="tag">newest</span>}
            </h3>
            <ValueView api={api} version={version} />
            {isWritable && (
              <div class="row">
                <Button disabled={isBusy} onClick={() => onKeep(version)}>
                  Keep this one
                </Button>
                <Button disabled={isBusy} onClick={() => onMerge(version)}>
                  Merge from this
                </Button>
              </div>
            )}
          </section>
        ))}
      </div>
      {shown < versions.length && (
        <Button onClick={() => setShown(shown + SHOWN_STEP)}>Show more of the other {versions.length - shown}</Button>
      )}
    </>
  )
}
