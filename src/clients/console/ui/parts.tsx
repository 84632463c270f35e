// The small building blocks of every screen.

import type { ComponentChildren, ComponentProps } from 'preact'
import { useEffect, useRef } from 'preact/hooks'
import { ApiError } from '../api/http.ts'
import { forConsole } from './advice.ts'
import { sentence } from './format.ts'
import { Icon, type IconName, type Tone } from './icon.tsx'
import { Visible } from './text.tsx'

interface Parent {
  readonly children?: ComponentChildren
}

export function Card(props: Parent & { title: string; note?: ComponentChildren; actions?: ComponentChildren }) {
  return (
    <section class="card" aria-label={props.title}>
      <header>
        <div>
          <h2>{props.title}</h2>
          {props.note && <p class="note">{props.note}</p>}
        </div>
        {props.actions && <div class="row">{props.actions}</div>}
      </header>
      {props.children}
    </section>
  )
}

/** Unlike a plain `button`, it does not submit its form. */
export function Button(props: ComponentProps<'button'>) {
  return <button type="button" {...props} />
}

export function IconButton({ icon, label, ...props }: ComponentProps<'button'> & { icon: IconName; label: string }) {
  return (
    <Button class="quiet" aria-label={label} {...props}>
      <Icon name={icon} />
    </Button>
  )
}

/** The buttons above a list. `noun` names one of its items. */
export function ListActions(props: { noun: string; onReload: () => void; onCreate: (() => void) | undefined }) {
  return (
    <>
      <IconButton icon="reload" label={`Reload the ${props.noun}s`} title="Reload" onClick={props.onReload} />
      {props.onCreate && (
        <Button aria-label={`New ${props.noun}`} onClick={props.onCreate}>
          <Icon name="plus" /> New
        </Button>
      )}
    </>
  )
}

export function Status({ tone, children }: Parent & { tone: Tone }) {
  return (
    <span class={`status ${tone}`}>
      <Icon name={tone} />
      {children}
    </span>
  )
}

export function Notice({ tone, children }: Parent & { tone: Tone }) {
  const ref = useRef<HTMLDivElement>(null)
  // A dialog's buttons stay in view while it scrolls, so the error that they cause could be out of sight.
  useEffect(() => {
    if (tone === 'bad' && ref.current?.closest('dialog')) ref.current.scrollIntoView({ block: 'center' })
  }, [tone])
  return (
    <div ref={ref} class={`notice ${tone}`} role={tone === 'bad' ? 'alert' : 'status'}>
      <Icon name={tone} />
      <div>{children}</div>
    </div>
  )
}

export function Failure({ error, retry, children }: Parent & { error: Error | undefined; retry?: () => void }) {
  if (error === undefined) return null
  return (
    <Notice tone="bad">
      <Visible text={sentence(forConsole(error.message))} />{' '}
      {error instanceof ApiError && error.status > 0 && <code>{`${error.code} (HTTP ${error.status})`}</code>}{' '}
      {retry && (
        <Button class="link" onClick={retry}>
          Try again
        </Button>
      )}{' '}
      {children}
    </Notice>
  )
}

export function Empty({ title, children }: Parent & { title: string }) {
  return (
    <div class="empty">
      <strong>{title}</strong>
      {children && <div>{children}</div>}
    </div>
  )
}

export function Loading({ what }: { what: string }) {
  return (
    <div class="empty loading" role="status">
      Loading {what}…
    </div>
  )
}

export function Bar({ share, label, tone = 'info' }: { share: number; label: string; tone?: Tone }) {
  const percent = share > 0 ? Math.min(100, Math.max(1, 100 * share)) : 0
  return (
    <div class={`bar ${tone}`} role="meter" aria-label={label} aria-valuenow={Math.round(100 * share)}>
      <div style={{ width: `${percent}%` }} />
    </div>
  )
}

/** Scrolls sideways on a narrow screen. A title that starts with `>` is right-aligned. */
export function Table({ label, head, children }: Parent & { label: string; head: readonly string[] }) {
  return (
    <div class="scroll">
      <table aria-label={label}>
        <thead>
          <tr>
            {head.map((title) => (
              <th scope="col" class={title.startsWith('>') ? 'number' : undefined}>
                {title.replace(/^>/, '')}
              </th>
            ))}
          </tr>
        </thead>
        {children}
      </table>
    </div>
  )
}
