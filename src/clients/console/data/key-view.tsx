// One key: its value or siblings, the ways to change it, and the receipts of the requests that this page made for it.

import { useEffect, useMemo, useRef, useState } from 'preact/hooks'
import { ApiError, request, segment } from '../api/http.ts'
import { KeyApi, type KeyState, type Version } from '../api/keys.ts'
import type { Exchange } from '../api/receipt.ts'
import type { Placement, Settings } from '../api/types.ts'
import { type Action, useAction, useLoad, useOnChange } from '../state/hooks.ts'
import { dropEdit } from '../state/unsaved.ts'
import { Dialog } from '../ui/form.tsx'
import { listed } from '../ui/format.ts'
import { Button, Card, Empty, Failure, IconButton, Loading, Notice } from '../ui/parts.tsx'
import { ExchangeView } from '../ui/receipt.tsx'
import { Visible } from '../ui/text.tsx'
import { DataTypeView } from './data-type.tsx'
import { deleteKey, KeyChanged, renewalOf, saveKey } from './key-writes.ts'
import { isDataType } from './modes.ts'
import { Siblings } from './siblings.tsx'
import { copyOf, type NewValue } from './new-value.ts'
import { isObstacle, type Obstacle } from './obstacle.tsx'
import { type KeyEvent, Outcome } from './outcome.tsx'
import { type Renewal, RenewalDialog } from './renewal-dialog.tsx'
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
  readonly obstacle: Obstacle
  /** The node has refused a write because of an obstacle, which the page may not know yet. */
  readonly onRefused: () => void
  /** The key has been created or deleted. */
  readonly onKeysChanged: () => void
}

/** An edit keeps the state that it began with, so that a later read cannot make it overwrite what the user has not seen. */
interface Edit {
  readonly base: Version | null
  readonly seen: KeyState
}

export function KeyView({ bucket, name, settings, isWritable, obstacle, onRefused, onKeysChanged }: Props) {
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
  const [edit, setEdit] = useState<Edit | null>(null)
  /** Counts the edits that were begun, so that each gets a fresh editor. */
  const [edits, setEdits] = useState(0)
  /** The state when the dialog was opened, for the same reason as that of an edit. */
  const [deleting, setDeleting] = useState<KeyState | null>(null)
  const [renewal, setRenewal] = useState<Renewal | null>(null)
  const [outcome, setOutcome] = useState<KeyEvent | { removed: string } | null>(null)
  const heading = useRef<HTMLHeadingElement>(null)
  // Every write of the key is a run of this action, so that the page shows the result of only the latest one.
  const writes = useAction()
  const action: Action = {
    ...writes,
    run: (work) =>
      writes.run(() => {
        setOutcome(null)
        return work().catch((error: unknown) => {
          if (error instanceof KeyChanged) read.reload()
          if (isObstacle(error)) onRefused()
          throw error
        })
      }),
  }
  const state = read.value
  const versions = state?.versions ?? []
  useOnChange(mode, read.reload)
  useOnChange(state && versions.length > 0, onKeysChanged)
  useOnChange(obstacle, () => {
    if (isObstacle(action.error) && action.error.code !== obstacle && !action.error.mayHaveApplied) action.clear()
  })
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

  const clearResult = (): void => {
    setOutcome(null)
    action.clear()
  }
  const begin = (base: Version | null, seen: KeyState): void => {
    clearResult()
    setEdits((count) => count + 1)
    setEdit({ base, seen })
  }
  /** The control that has the focus is about to disappear. */
  const finish = (result: KeyEvent | null): void => {
    action.clear()
    setEdit(null)
    setOutcome(result)
    read.reload()
    heading.current?.focus()
  }
  const put = async (value: NewValue, seen: KeyState): Promise<void> => {
    await saveKey(api, mode, value, seen)
    finish('saved')
  }
  /** Runs a write that would drop the key's expiry, or asks first if that is not the one that the user saw. */
  const askIfRenewed = async (verb: Renewal['verb'], seen: KeyState, write: () => Promise<void>): Promise<void> => {
    const version = await renewalOf(api, mode, seen)
    if (version === null) return write()
    setRenewal({ verb, version, proceed: () => action.run(write) })
    read.reload()
  }
  const save = (value: NewValue, seen: KeyState): Promise<void> => {
    const keepsExpiry = typeof value.expiry !== 'string'
    return keepsExpiry ? put(value, seen) : askIfRenewed('Save', seen, () => put(value, seen))
  }
  const remove = async (seen: KeyState | null): Promise<void> => finish(await deleteKey(api, mode, seen))
  const confirmDelete = (seen: KeyState): void => {
    setDeleting(null)
    action.run(() => askIfRenewed('Delete', seen, () => remove(seen)))
  }
  const readAgain = (): void => {
    clearResult()
    read.reload()
  }

  const [first] = versions
  // After a save, the state is outdated until the key has been read again.
  const isNew = isWritable && !isDataType(mode) && !first && outcome !== 'saved'
  const draft = edit ?? (isNew && state ? { base: null, seen: state } : null)
  const isOutdated = draft !== null && state !== undefined && draft.seen.etag !== state.etag
  const isSettled = !read.isLoading && !action.isBusy

  const body = (seen: KeyState) => {
    if (isDataType(mode))
      return (
        <DataTypeView
          api={api}
          type={mode}
          seen={seen}
          isWritable={isWritable}
          action={action}
          removed={typeof outcome === 'object' && isSettled && !read.error ? outcome?.removed : undefined}
          onWritten={(removed) => {
            if (removed !== undefined) setOutcome({ removed })
            read.reload()
          }}
        />
      )
    const hasExpired = draft?.seen.versions.every(({ expiresMs }) => expiresMs !== null && expiresMs <= Date.now())
    const who = api.isInDoubt ? 'Your unanswered request, or someone else,' : 'Someone'
    const change = first
      ? `${who} has written this key`
      : hasExpired
        ? 'The value has expired'
        : `${who} has deleted this key`
    return (
      <>
        {isOutdated && (
          <Notice tone="warn">
            <strong>{change} since you began to edit.</strong>{' '}
            {mode === 'siblings' && first && !api.isInDoubt && 'Saving keeps both writes as siblings. '}
            <Button
              class="link"
              onClick={() => {
                clearResult()
                setEdit({ ...draft, seen })
              }}
            >
              {first ? 'Let my change replace it' : 'Let my change create it again'}
            </Button>
          </Notice>
        )}
        {versions.length > 1 ? (
          <Siblings
            api={api}
            versions={versions}
            isWritable={isWritable}
            isBusy={!isSettled}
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
      </>
    )
  }
  const readFrom = (level: string): void => {
    setR(level)
    readAgain()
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
              {typeof outcome === 'string' && !read.isLoading && !action.error && (
                <Outcome event={outcome} values={read.error ? undefined : versions.length} />
              )}
            </span>
            <IconButton icon="reload" label="Read again" title="Read again" onClick={readAgain} />
            {isWritable && state && only && !edit && (
              <Button disabled={!isSettled} onClick={() => begin(only, state)}>
                Edit
              </Button>
            )}
            {isWritable && state && first && (
              <Button class="danger" disabled={!isSettled} onClick={() => setDeleting(state)}>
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
        {!draft && (
          <Failure error={action.error}>
            {mode === 'counter' && action.error instanceof KeyChanged && (
              <Button class="link" onClick={() => action.run(() => remove(null))}>
                Delete it, whatever it has counted
              </Button>
            )}
          </Failure>
        )}
        {state ? body(state) : !read.error && <Loading what="the value" />}
        {draft && !isWritable && (
          <Notice tone="warn">
            This token may no longer write this bucket. Copy your change, or save it once the token has that scope
            again.
          </Notice>
        )}
        {draft && (isOutdated || versions.length > 1) && <h3>{isOutdated ? 'Your change' : 'Merged value'}</h3>}
        {/* The editor keeps its place among these children, and so its draft, whatever a later read finds. */}
        {draft && (
          <ValueEditor
            key={`editor ${edits} ${draft.base?.id}`}
            api={api}
            base={draft.base}
            action={action}
            onEdited={() => setEdit(draft)}
            onSave={(value) => {
              setEdit(draft)
              return save(value, draft.seen)
            }}
            onCancel={isNew && !draft.base ? undefined : () => dropEdit(() => finish(null))}
          />
        )}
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
      {deleting && (
        <Dialog title="Delete" name={name} onClose={() => setDeleting(null)}>
          <p>
            This deletes {deletedInWords(deleting, mode)}
            {edit && ', and discards your edit'}. It cannot be undone.
          </p>
          <footer>
            <Button autofocus onClick={() => setDeleting(null)}>
              Cancel
            </Button>
            <Button class="primary danger" onClick={() => confirmDelete(deleting)}>
              Delete key
            </Button>
          </footer>
        </Dialog>
      )}
      {renewal && <RenewalDialog name={name} renewal={renewal} onClose={() => setRenewal(null)} />}
    </div>
  )
}

function deletedInWords({ versions }: KeyState, mode: Settings['conflict']): string {
  if (mode === 'set' || mode === 'map') return `the ${mode === 'set' ? 'elements' : 'fields'} that this page has read`
  return versions.length > 1 ? `all ${versions.length} siblings` : 'the value'
}
