// One key: its value or siblings, the ways to change it, and the receipts of the requests that this page made for it.

import { useEffect, useMemo, useRef, useState } from 'preact/hooks'
import { ApiError, request, segment } from '../api/http.ts'
import { KeyApi, type KeyState, type Version } from '../api/keys.ts'
import type { Exchange } from '../api/receipt.ts'
import type { Placement, Settings } from '../api/types.ts'
import { useAction, useLoad, useOnChange } from '../state/hooks.ts'
import { dropEdit } from '../state/unsaved.ts'
import { Dialog } from '../ui/form.tsx'
import { listed } from '../ui/format.ts'
import { Button, Card, Empty, Failure, IconButton, Loading, Notice } from '../ui/parts.tsx'
import { ExchangeView } from '../ui/receipt.tsx'
import { Visible } from '../ui/text.tsx'
import { DataTypeView } from './data-type.tsx'
import { isDataType } from './modes.ts'
import { Siblings } from './siblings.tsx'
import { copyOf, type NewValue } from './new-value.ts'
import { type KeyEvent, Outcome } from './outcome.tsx'
import { ValueEditor } from './value-editor.tsx'
import { ValueView } from './value-view.tsx'

const EXCHANGES_MAX = 10
/** The node's clock may be a little behind, and the key is then read at this interval until its value has expired. */
const EXPIRY_WAIT_MS_MIN = 1000
/** A longer delay overflows a timer. */
const EXPIRY_WAIT_MS_MAX = 2 ** 31 - 1

interface Props {
  readonly bucket: string
  readonly name: string
  readonly settings: Settings
  readonly isWritable: boolean
  /** The key has been created or deleted. */
  readonly onKeysChanged: () => void
}

export function KeyView({ bucket, name, settings, isWritable, onKeysChanged }: Props) {
  const [exchanges, setExchanges] = useState<readonly Exchange[]>([])
  const api = useMemo(
    () => new KeyApi(bucket, name, (one) => setExchanges((all) => [one, ...all].slice(0, EXCHANGES_MAX))),
    [bucket, name],
  )
  const mode = settings.conflict
  const [r, setR] = useState('')
  // A draft outlives a change between the modes that hold plain values.
  const read = useLoad((signal) => api.read(r, isDataType(mode), signal), [isDataType(mode) && mode])
  const placement = useLoad(
    async (signal) => request<Placement>(`v1/ring/${segment(bucket)}/${segment(name)}`, { signal }),
    [],
  ).value
  /** An edit keeps the state that it began with, so that a later read cannot make it overwrite what the user has not seen. */
  const [edit, setEdit] = useState<{ base: Version | null; seen: KeyState } | null>(null)
  const [isDeleting, setDeleting] = useState(false)
  const [outcome, setOutcome] = useState<KeyEvent | null>(null)
  const heading = useRef<HTMLHeadingElement>(null)
  const action = useAction()
  const state = read.value
  const versions = state?.versions ?? []
  useOnChange(mode, read.reload)
  useOnChange(state && versions.length > 0, onKeysChanged)
  useEffect(() => {
    const waitMs = Math.min(...versions.map(({ expiresMs }) => expiresMs ?? Infinity)) - Date.now()
    if (waitMs > EXPIRY_WAIT_MS_MAX) return
    const expire = (): void => {
      setOutcome('expired')
      read.reload()
    }
    const timer = setTimeout(expire, Math.max(waitMs, EXPIRY_WAIT_MS_MIN))
    return () => clearTimeout(timer)
  }, [state])

  const begin = (base: Version | null, seen: KeyState): void => {
    setOutcome(null)
    setEdit({ base, seen })
  }
  /** The control that has the focus is about to disappear. */
  const finish = (result: typeof outcome): void => {
    setEdit(null)
    setOutcome(result)
    read.reload()
    heading.current?.focus()
  }
  const conflict = (): Error => {
    read.reload()
    return new Error('The key has changed since you read it, so nothing was written')
  }
  const explainConflict = (error: unknown): never => {
    throw error instanceof ApiError && error.status === 412 ? conflict() : error
  }
  const put = async ({ headers, body }: NewValue, seen: KeyState): Promise<void> => {
    setOutcome(null)
    // A delete leaves no sibling, so the write would undo it without a trace. A condition would prevent that too, but
    // would fail on the smaller side of a partition.
    if (mode === 'siblings' && seen.versions.length > 0 && (await api.isAbsent())) throw conflict()
    const write = { method: 'PUT', headers: { ...headers, ...basedOn(seen, mode) }, body } as const
    await api.write(write, mode).catch(explainConflict)
    finish('saved')
  }
  const remove = async (seen: KeyState): Promise<void> => {
    setDeleting(false)
    setOutcome(null)
    const headers = isDataType(mode) ? {} : basedOn(seen, mode)
    await api.write({ method: 'DELETE', headers }, mode).catch(explainConflict)
    finish('deleted')
  }
  const readAgain = (): void => {
    setOutcome(null)
    read.reload()
  }

  const body = (seen: KeyState) => {
    const [first] = versions
    if (isDataType(mode))
      return <DataTypeView api={api} type={mode} version={first} isWritable={isWritable} onWritten={readAgain} />
    // After a save, the state is outdated until the key has been read again.
    const isNew = isWritable && !first && outcome !== 'saved'
    const draft = edit ?? (isNew ? { base: null, seen } : null)
    const isOutdated = draft !== null && draft.seen.etag !== seen.etag
    const hasExpired = draft?.seen.versions.every(({ expiresMs }) => expiresMs !== null && expiresMs <= Date.now())
    const change = first
      ? 'Someone has written this key'
      : hasExpired
        ? 'The value has expired'
        : 'Someone has deleted this key'
    // The editor keeps its place among these children, and so its draft, whatever a later read finds.
    return (
      <>
        {isOutdated && (
          <Notice tone="warn">
            <strong>{change} since you began to edit.</strong>{' '}
            {mode === 'siblings' && first && 'Saving keeps both writes as siblings. '}
            <Button class="link" onClick={() => setEdit({ ...draft, seen })}>
              {first ? 'Let my change replace it' : 'Let my change create it again'}
            </Button>
          </Notice>
        )}
        {versions.length > 1 ? (
          <Siblings
            api={api}
            versions={versions}
            isWritable={isWritable}
            isBusy={action.isBusy || read.isLoading}
            onKeep={(version) => dropEdit(() => action.run(async () => put(await copyOf(api, version), seen)))}
            onMerge={(base) => dropEdit(() => begin(base, seen))}
          />
        ) : first ? (
          (!draft || isOutdated) && (
            <ValueView key={`${first.id} ${seen.etag}`} api={api} version={first} revision={seen.revision} />
          )
        ) : draft ? (
          !isOutdated && <Notice tone="info">This key has no value. Saving creates it.</Notice>
        ) : (
          !read.isLoading && <Empty title="This key has no value" />
        )}
        {draft && (isOutdated || versions.length > 1) && <h3>{isOutdated ? 'Your change' : 'Merged value'}</h3>}
        {draft && (
          <ValueEditor
            key={`editor ${draft.base?.id}`}
            api={api}
            base={draft.base}
            onEdited={() => setEdit(draft)}
            onSave={(value) => {
              setEdit(draft)
              return put(value, draft.seen)
            }}
            onCancel={first || draft.base ? () => finish(null) : undefined}
          />
        )}
      </>
    )
  }
  const readFrom = (level: string): void => {
    setR(level)
    read.reload()
  }
  const mayReadLess = read.error instanceof ApiError && read.error.code === 'quorum-not-met' && mode !== 'atomic'
  const [only] = versions.length === 1 && !isDataType(mode) ? versions : []
  const readLevel = (
    <label class="row note">
      Read from
      <select value={r} onChange={(event) => readFrom(event.currentTarget.value)}>
        <option value="">the bucket’s R</option>
        <option value="one">one replica</option>
        <option value="all">all replicas</option>
      </select>
    </label>
  )
  return (
    <div class="stack">
      <section class="card" aria-label="Key" aria-busy={read.isLoading}>
        <header>
          <div>
            <h2 ref={heading} class="mono" tabIndex={-1}>
              <Visible text={name} />
            </h2>
            {placement && (
              <p class="note">{`Partition ${placement.partition}, on ${listed(placement.preferenceList)}`}</p>
            )}
          </div>
          <div class="row">
            <span role="status">
              {outcome && !read.isLoading && (
                <Outcome event={outcome} values={read.error ? undefined : versions.length} />
              )}
            </span>
            <IconButton icon="reload" label="Read again" title="Read again" onClick={readAgain} />
            {isWritable && state && only && !edit && (
              <Button disabled={read.isLoading} onClick={() => begin(only, state)}>
                Edit
              </Button>
            )}
            {isWritable && versions.length > 0 && (
              <Button class="danger" onClick={() => setDeleting(true)}>
                Delete…
              </Button>
            )}
          </div>
        </header>
        <Failure error={read.error} retry={read.reload}>
          {mayReadLess && r !== 'one' && (
            <Button class="link" onClick={() => readFrom('one')}>
              Read from one replica
            </Button>
          )}
        </Failure>
        <Failure error={action.error} />
        {state ? body(state) : !read.error && <Loading what="the value" />}
      </section>
      <Card title="Requests" note="The receipt of each, newest first." actions={mode !== 'atomic' && readLevel}>
        <ul class="exchanges">
          {exchanges.map((exchange, index) => (
            <ExchangeView
              key={exchange.id}
              exchange={exchange}
              primaries={placement?.preferenceList}
              isOpen={index === 0 || (index === 1 && exchange.method !== 'GET')}
            />
          ))}
        </ul>
      </Card>
      {isDeleting && state && (
        <Dialog title="Delete" name={name} onClose={() => setDeleting(false)}>
          <p>
            This deletes {versions.length > 1 ? `all ${versions.length} siblings` : 'the value'}
            {edit && ', and discards your edit'}. It cannot be undone.
          </p>
          <footer>
            <Button autofocus onClick={() => setDeleting(false)}>
              Cancel
            </Button>
            <Button class="primary danger" onClick={() => action.run(() => remove(state))}>
              Delete key
            </Button>
          </footer>
        </Dialog>
      )}
    </div>
  )
}

/** Ties a write to what the user saw. A concurrent write then becomes a sibling, or else this one is refused. */
function basedOn({ context, etag, versions }: KeyState, mode: Settings['conflict']): Record<string, string> {
  const causal = context === null || mode === 'atomic' ? {} : { 'quorate-context': context }
  if (mode === 'siblings') return causal
  if (versions.length === 0) return { ...causal, 'if-none-match': '*' }
  return etag === null ? causal : { ...causal, 'if-match': etag }
}
