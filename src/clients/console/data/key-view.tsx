// One key: its value or siblings, the ways to change it, and the receipts of the requests that this page made for it.

import { useMemo, useRef, useState } from 'preact/hooks'
import { ApiError, request, segment } from '../api/http.ts'
import { KeyApi, type KeyState, type Version } from '../api/keys.ts'
import type { Exchange } from '../api/receipt.ts'
import type { Placement, Settings } from '../api/types.ts'
import { useAction, useLoad } from '../state/hooks.ts'
import { Dialog } from '../ui/form.tsx'
import { listed } from '../ui/format.ts'
import { Button, Card, Empty, Failure, IconButton, Loading, Notice, Status } from '../ui/parts.tsx'
import { ExchangeView } from '../ui/receipt.tsx'
import { Visible } from '../ui/text.tsx'
import { DataTypeView } from './data-type.tsx'
import { isDataType } from './modes.ts'
import { Siblings } from './siblings.tsx'
import { copyOf, type NewValue } from './new-value.ts'
import { ValueEditor } from './value-editor.tsx'
import { ValueView } from './value-view.tsx'

const EXCHANGES_MAX = 10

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
  const read = useLoad((signal) => api.read(r, isDataType(mode), signal), [mode])
  const placement = useLoad(
    async (signal) => request<Placement>(`v1/ring/${segment(bucket)}/${segment(name)}`, { signal }),
    [],
  ).value
  /** An edit keeps the state that it began with, so that a later read cannot make it overwrite what the user has not seen. */
  const [edit, setEdit] = useState<{ base: Version | null; seen: KeyState } | null>(null)
  const [isDeleting, setDeleting] = useState(false)
  const [outcome, setOutcome] = useState<'Saved' | 'Deleted' | null>(null)
  const heading = useRef<HTMLHeadingElement>(null)
  const action = useAction()
  const state = read.value
  const versions = state?.versions ?? []

  const written = (wasListed: boolean, isListed: boolean): void => {
    read.reload()
    if (wasListed !== isListed) onKeysChanged()
  }
  const begin = (base: Version | null, seen: KeyState): void => {
    setOutcome(null)
    setEdit({ base, seen })
  }
  /** The control that has the focus is about to disappear. */
  const finish = (result: typeof outcome): void => {
    setEdit(null)
    setOutcome(result)
    heading.current?.focus()
  }
  const explainConflict = (error: unknown): never => {
    if (!(error instanceof ApiError) || error.status !== 412) throw error
    read.reload()
    throw new ApiError(412, error.code, 'The key has changed since you read it, so nothing was written')
  }
  const put = async ({ headers, body }: NewValue, seen: KeyState): Promise<void> => {
    setOutcome(null)
    await api
      .write('PUT', { headers: { ...headers, ...basedOn(seen, mode) }, body, timeoutMs: 120_000 })
      .catch(explainConflict)
    finish('Saved')
    written(seen.versions.length > 0, true)
  }
  const remove = async (seen: KeyState): Promise<void> => {
    setDeleting(false)
    setOutcome(null)
    await api.write('DELETE', { headers: isDataType(mode) ? {} : basedOn(seen, mode) }).catch(explainConflict)
    finish('Deleted')
    written(true, false)
  }

  const body = (seen: KeyState) => {
    const [first] = versions
    if (isDataType(mode))
      return (
        <DataTypeView
          api={api}
          type={mode}
          version={first}
          isWritable={isWritable}
          onWritten={() => {
            setOutcome(null)
            written(first !== undefined, true)
          }}
        />
      )
    // After a save, the state is outdated until the key has been read again.
    const isNew = isWritable && !first && outcome !== 'Saved'
    const draft = edit ?? (isNew ? { base: null, seen } : null)
    const isOutdated = draft !== null && draft.seen.etag !== seen.etag
    const cancel = (): void => {
      finish(null)
      read.reload()
    }
    // The editor keeps its place among these children, and so its draft, whatever a later read finds.
    return (
      <>
        {isOutdated && (
          <Notice tone="warn">
            <strong>Someone has {first ? 'written' : 'deleted'} this key since you began to edit.</strong>{' '}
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
            onKeep={(version) => action.run(async () => put(await copyOf(api, version), seen))}
            onMerge={(base) => begin(base, seen)}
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
            onSave={(value) => {
              setEdit(draft)
              return put(value, draft.seen)
            }}
            onCancel={first || draft.base ? cancel : undefined}
          />
        )}
      </>
    )
  }
  const readAgain = (): void => {
    setOutcome(null)
    read.reload()
  }
  const [only] = versions.length === 1 && !isDataType(mode) ? versions : []
  const readLevel = (
    <label class="row note">
      Read from
      <select
        value={r}
        onChange={(event) => {
          setR(event.currentTarget.value)
          read.reload()
        }}
      >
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
            <span role="status">{outcome && <Status tone="ok">{outcome}</Status>}</span>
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
        <Failure error={read.error} retry={read.reload} />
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
            This deletes {versions.length > 1 ? `all ${versions.length} siblings` : 'the value'}. It cannot be undone.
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
