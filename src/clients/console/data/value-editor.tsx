// Edits a value with its type, expiry and metadata. Bytes that the user does not touch are written back unchanged.

import { useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks'
import { type Bytes, type KeyApi, type Version, WHOLE_BYTES_MAX } from '../api/keys.ts'
import { type Action, asError, useClearOnEdit, useLoad } from '../state/hooks.ts'
import { useUnsaved } from '../state/unsaved.ts'
import { Form, Segments, SelectField, TextField } from '../ui/form.tsx'
import { formatBytes } from '../ui/format.ts'
import { Icon } from '../ui/icon.tsx'
import { Button, Failure, IconButton, Loading, Notice } from '../ui/parts.tsx'
import { Visible } from '../ui/text.tsx'
import { bestFormat, type Format, FORMATS, fromEditable, isJson, toEditable } from './bytes.ts'
import { headersOf, type NewValue } from './new-value.ts'
import { brokenRedisRule } from './redis-types.ts'

const TYPES: Readonly<Record<Format, string>> = {
  Text: 'text/plain; charset=utf-8',
  JSON: 'application/json',
  Hex: 'application/octet-stream',
}

const NO_META: Version['meta'] = []

interface Props {
  readonly api: KeyApi
  /** The version to start from. Null starts empty. */
  readonly base: Version | null
  /** Runs the save. The editor shows its error. */
  readonly action: Action
  /** The user has begun to change something. */
  readonly onEdited: () => void
  readonly onSave: (value: NewValue) => Promise<void>
  readonly onCancel: (() => void) | undefined
}

/** `text` is what the text area shows, and `bytes` what it stood for before the user typed. */
interface Draft {
  readonly format: Format
  readonly text: string
  readonly bytes: Bytes
  readonly isTyped: boolean
}

export function ValueEditor(props: Props) {
  const { api, base } = props
  const { value, error, reload } = useLoad(async () => {
    if (!base) return { base, original: new Uint8Array() }
    const { head, size } = base.content ?? (await api.content(base, { from: 0, length: WHOLE_BYTES_MAX }))
    return { base: { ...base, meta: await api.storedMeta(base) }, original: size <= WHOLE_BYTES_MAX ? head : null }
  }, [])
  if (!value)
    return error ? <Failure error={props.action.error ?? error} retry={reload} /> : <Loading what="the value" />
  return <Editor {...props} {...value} />
}

/** `original` is null if the value is too large to edit here. */
function Editor({ api, base, original, action, onEdited, onSave, onCancel }: Props & { original: Bytes | null }) {
  const [draft, setDraft] = useState(() => original && firstDraft(original))
  const [formatError, setFormatError] = useState<Error>()
  const [file, setFile] = useState<File | null>(null)
  const [typedType, setType] = useState<string | null>(null)
  const firstExpiry = base ? 'keep' : ''
  const [expiry, setExpiry] = useState(firstExpiry)
  const [ttl, setTtl] = useState('1h')
  const [meta, setMeta] = useState(base?.meta ?? NO_META)
  const area = useRef<HTMLTextAreaElement>(null)
  useEffect(() => area.current?.focus(), [])
  const ownType = file ? file.type || TYPES.Hex : (base?.contentType ?? TYPES[draft?.format ?? 'Text'])
  const contentType = typedType ?? ownType
  const isValueEdited = file !== null || (draft !== null && (draft.isTyped || draft.bytes !== original))
  const isEdited =
    isValueEdited || contentType !== ownType || expiry !== firstExpiry || meta !== (base?.meta ?? NO_META)
  useUnsaved(isEdited)
  useLayoutEffect(() => {
    if (isEdited) onEdited()
  }, [isEdited])
  useClearOnEdit(action, [draft, file, typedType, expiry, ttl, meta])
  useLayoutEffect(() => setFormatError(undefined), [draft, file])

  const switchTo = (format: Format): void => {
    action.clear()
    try {
      // Text that is not JSON yet can still be shown in another format.
      if (draft) {
        const isUnfinished = draft.format === 'JSON' && !isJson(draft.text)
        setDraft(draftOf(bytesOf(isUnfinished ? { ...draft, format: 'Text' } : draft), format))
      }
    } catch (error) {
      setFormatError(asError(error))
    }
  }
  const save = async (): Promise<void> => {
    setFormatError(undefined)
    const edited = draft && !file ? bytesOf(draft) : null
    const rule = edited && brokenRedisRule(contentType, edited)
    if (rule) throw new Error(`A Redis ${rule}. To store a string, change the content type.`)
    const isReplaced = file !== null || edited !== original
    if (expiry === 'ttl' && !/^[ -~]+$/.test(ttl.trim())) throw new Error('The TTL must be such as 90s, 5m or 7d.')
    const time = expiry === 'keep' && base ? base : expiry === 'ttl' ? ttl.trim() : expiry
    const entries = meta.filter(([name, value]) => name !== '' || value !== '')
    const contentEncoding = isReplaced ? null : (base?.contentEncoding ?? null)
    const headers = headersOf({ contentType, contentEncoding, meta: entries })
    const body = file ?? new Blob([edited ?? (base ? (await api.content(base)).head : '')])
    await onSave({ headers, expiry: time, body })
  }
  const choose = (input: HTMLInputElement): void => {
    setFile(input.files?.[0] ?? file)
    // Otherwise the browser would report no change if the same file is chosen again.
    input.value = ''
  }
  const setEntry = (index: number, name: string, value: string): void => setMeta(meta.with(index, [name, value]))
  return (
    <Form onSubmit={() => action.run(save)}>
      <div class="row spread">
        {draft && !file ? (
          <Segments label="Edit as" options={FORMATS} value={draft.format} onChange={switchTo} />
        ) : (
          <span />
        )}
        <label class="button quiet">
          Use a file…
          <input type="file" class="unseen" onChange={({ currentTarget }) => choose(currentTarget)} />
        </label>
      </div>
      <Failure error={formatError} />
      {file ? (
        <Notice tone="info">
          The value will be the file <Visible text={file.name} /> ({formatBytes(file.size)}).{' '}
          <Button class="link" onClick={() => setFile(null)}>
            Undo
          </Button>
        </Notice>
      ) : draft ? (
        <textarea
          ref={area}
          class="value"
          aria-label="Value"
          rows={8}
          spellcheck={false}
          readOnly={action.isBusy}
          value={draft.text}
          onInput={(event) => setDraft({ ...draft, text: event.currentTarget.value, isTyped: true })}
        />
      ) : (
        <Notice tone="info">
          A value above {formatBytes(WHOLE_BYTES_MAX)} cannot be typed over here. It stays as it is, unless you replace
          it with a file.
        </Notice>
      )}
      {base?.contentEncoding && (
        <Notice tone="warn">If you change the value, it is stored without its {base.contentEncoding} encoding.</Notice>
      )}
      <div class="fields">
        <TextField label="Content type" value={contentType} onChange={setType} />
        <SelectField
          label="Expires"
          value={expiry}
          onChange={setExpiry}
          options={[
            ...(base ? [['keep', 'As before'] as const] : []),
            ['', 'By the bucket’s default'],
            ['none', 'Never'],
            ['ttl', 'After a TTL'],
          ]}
        />
        {expiry === 'ttl' && (
          <TextField label="TTL" value={ttl} onChange={setTtl} required hint="Such as 90s, 5m or 7d." />
        )}
      </div>
      {meta.map(([name, value], index) => (
        <div class="row entry">
          <TextField label="Metadata name" value={name} onChange={(text) => setEntry(index, text, value)} />
          <TextField label="Metadata value" value={value} onChange={(text) => setEntry(index, name, text)} />
          <IconButton
            icon="close"
            label={`Remove the metadata ${name}`}
            onClick={() => setMeta(meta.toSpliced(index, 1))}
          />
        </div>
      ))}
      <Failure error={action.error} />
      <div class="row spread">
        <Button class="quiet" onClick={() => setMeta([...meta, ['', '']])}>
          <Icon name="plus" /> Add metadata
        </Button>
        <div class="row">
          {onCancel && <Button onClick={onCancel}>Cancel</Button>}
          <button class="primary" disabled={action.isBusy}>
            {action.isBusy ? 'Saving…' : 'Save'}
          </button>
        </div>
      </div>
    </Form>
  )
}

function firstDraft(bytes: Bytes): Draft {
  try {
    return draftOf(bytes, bestFormat(bytes, false))
  } catch {
    return draftOf(bytes, 'Hex')
  }
}

function draftOf(bytes: Bytes, format: Format): Draft {
  return { format, text: toEditable(bytes, format), bytes, isTyped: false }
}

function bytesOf({ format, text, bytes, isTyped }: Draft): Bytes {
  if (isTyped) return fromEditable(text, format, bytes)
  // This only checks the text, which may have been typed in another format.
  if (format === 'JSON') fromEditable(text, format, bytes)
  return bytes
}
