// One key: its value or siblings, the ways to change it, and the receipts of the requests that this page made for it.

import { useMemo, useState } from 'preact/hooks'
import { ApiError, request, segment } from '../api/http.ts'
import { KeyApi, type KeyState, type Version } from '../api/keys.ts'
import type { Exchange } from '../api/receipt.ts'
import type { Placement, Settings } from '../api/types.ts'
import { useAction, useLoad } from '../state/hooks.ts'
import { Dialog } from '../ui/form.tsx'
import { listed } from '../ui/format.ts'
import { Icon } from '../ui/icon.tsx'
import { Card, Empty, Failure, Loading, Notice } from '../ui/parts.tsx'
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
  const action = useAction()
  const state = read.value
  const versions = state?.versions ?? []

  const written = (wasListed: boolean, isListed: boolean): void => {
    setEdit(null)
    read.reload()
    if (wasListed !== isListed) onKeysChanged()
  }
  const put = async ({ headers, body }: NewValue, seen: KeyState): Promise<void> => {
    await api
      .write('PUT', { headers: { ...headers, ...basedOn(seen, mode) }, body, timeoutMs: 120_000 })
      .catch(explainConflict)
    written(seen.versions.length > 0, true)
  }
  const remove = async (seen: KeyState): Promise<void> => {
    setDeleting(false)
    await api.write('DELETE', { headers: isDataType(mode) ? {} : basedOn(seen, mode) }).catch(explainConflict)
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
          onWritten={() => written(first !== undefined, true)}
        />
      )
    const editor = edit && (
      <ValueEditor
        key={edit.base?.id}
        api={api}
        base={edit.base}
        onSave={(value) => put(value, edit.seen)}
        onCancel={() => written(true, true)}
      />
    )
    if (versions.length > 1)
      return (
        <Siblings
          api={api}
          versions={versions}
          isWritable={isWritable}
          isBusy={action.isBusy || read.isLoading}
          onKeep={(version) => action.run(async () => put(await copyOf(api, version), seen))}
          onMerge={(base) => setEdit({ base, seen })}
        >
          {editor}
        </Siblings>
      )
    if (editor) return editor
    if (first) return <ValueView key={`${first.id} ${seen.etag}`} api={api} version={first} revision={seen.revision} />
    if (!isWritable) return <Empty title="This key has no value" />
    return (
      <>
        <Notice tone="info">This key has no value. Saving creates it.</Notice>
        <ValueEditor api={api} base={null} onSave={(value) => put(value, seen)} />
      </>
    )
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
            <h2 class="mono">
              <Visible text={name} />
            </h2>
            {placement && (
              <p class="note">{`Partition ${placement.partition}, on ${listed(placement.preferenceList)}`}</p>
            )}
          </div>
          <div class="row">
            <button type="button" class="quiet" aria-label="Read again" title="Read again" onClick={read.reload}>
              <Icon name="reload" />
            </button>
            {isWritable && state && only && !edit && (
              <button type="button" disabled={read.isLoading} onClick={() => setEdit({ base: only, seen: state })}>
                Edit
              </button>
            )}
            {isWritable && versions.length > 0 && (
              <button type="button" class="danger" onClick={() => setDeleting(true)}>
                Delete…
              </button>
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
        <Dialog
          title={
            <>
              Delete <Visible text={name} />
            </>
          }
          onClose={() => setDeleting(false)}
        >
          <p>
            This deletes {versions.length > 1 ? `all ${versions.length} siblings` : 'the value'}. It cannot be undone.
          </p>
          <footer>
            <button type="button" autofocus onClick={() => setDeleting(false)}>
              Cancel
            </button>
            <button type="button" class="primary danger" onClick={() => action.run(() => remove(state))}>
              Delete key
            </button>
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

function explainConflict(error: unknown): never {
  if (!(error instanceof ApiError) || error.status !== 412) throw error
  throw new ApiError(
    412,
    error.code,
    'The key has changed since you read it, so nothing was written. Cancel your change, or read the key again, to see its new value',
  )
}
