// A counter, set or map. These are changed by operations instead of a PUT.

import { useMemo, useState } from 'preact/hooks'
import type { KeyApi, KeyState } from '../api/keys.ts'
import { type Action, useClearOnEdit } from '../state/hooks.ts'
import { Form, SearchField, TextField } from '../ui/form.tsx'
import { counted, formatCount } from '../ui/format.ts'
import { Empty, IconButton, Notice } from '../ui/parts.tsx'
import { Visible } from '../ui/text.tsx'
import { indented, isJson, textOf } from './bytes.ts'
import { basedOn, KeyChanged } from './key-writes.ts'
import { Facts } from './value-view.tsx'

const SHOWN_MAX = 100
const VALUE_CHARS_MAX = 2000

interface Props {
  readonly api: KeyApi
  readonly type: 'counter' | 'set' | 'map'
  readonly seen: KeyState
  readonly isWritable: boolean
  readonly action: Action
  /** The entry that the latest action has removed, once `seen` has been read after it. */
  readonly removed: string | undefined
  readonly onWritten: (removed?: string) => void
}

export function DataTypeView({ api, type, seen, isWritable, action, removed, onWritten }: Props) {
  const [version] = seen.versions
  const [name, setName] = useState('')
  const [value, setValue] = useState(type === 'counter' ? '1' : '')
  const [filter, setFilter] = useState('')
  const json = useMemo(() => jsonOf(seen), [seen])
  const entries = useMemo(() => (json === null || type === 'counter' ? [] : entriesOf(json, type)), [json, type])
  const matching = entries.filter(([one]) => one.includes(filter))
  // The list may be too long or filtered, so the form itself shows the value that it would replace.
  const replaced = type === 'map' ? entries.find(([one]) => one === name)?.[1] : undefined
  useClearOnEdit(action, [name, value])

  const post = async (route: string, body: string, scope = {}): Promise<void> => {
    const headers = { 'content-type': 'application/json', ...scope }
    await api.write({ method: 'POST', action: route, headers, body: new Blob([body]) }, type)
  }
  const remove = async (entry: string): Promise<void> => {
    await post('/update', JSON.stringify({ remove: [entry] }), basedOn(seen, type))
    onWritten(entry)
  }
  /** An update takes no condition, and a field's latest value wins whatever the context. So the field is read again. */
  const setField = async (): Promise<void> => {
    // The typed JSON is sent as it is, which keeps the digits of long numbers.
    const field = `{${JSON.stringify(name)}:${isJson(value) ? value : JSON.stringify(value)}}`
    const present = fieldOf(jsonOf(await api.read('', true)), name)
    const isTyped = present === fieldOf(`{"value":${field}}`, name)
    if (present !== replaced && !isTyped) throw new KeyChanged('written', api.isInDoubt)
    await post('/update', `{"set":${field}}`)
  }
  const submit = async (): Promise<void> => {
    if (type === 'counter') {
      if (!/^[+-]?\d+$/.test(value.trim())) throw new Error('The amount must be a whole number.')
      const by = BigInt(value)
      await post('/increment', JSON.stringify({ by: Number.isSafeInteger(Number(by)) ? Number(by) : String(by) }))
      return onWritten()
    }
    await (type === 'set' ? post('/update', JSON.stringify({ add: [name] })) : setField())
    // The user may be typing the next entry already.
    setName((typed) => (typed === name ? '' : typed))
    setValue((typed) => (typed === value ? '' : typed))
    onWritten()
  }
  return (
    <>
      {removed !== undefined && entries.some(([one]) => one === removed) && (
        <Notice tone="warn">
          Someone has written <Visible text={removed} /> since you read it, so it remains.
        </Notice>
      )}
      {json === null && <Empty title="This key has no value">{isWritable && 'The first change creates it.'}</Empty>}
      {json !== null && type === 'counter' && (
        <output class="counter">
          {BigInt((JSON.parse(json) as { value: number | string }).value).toLocaleString('en')}
        </output>
      )}
      {json !== null && type !== 'counter' && (
        <>
          <div class="row spread">
            <h3>{counted(entries.length, type === 'set' ? 'element' : 'field')}</h3>
            {(entries.length > 10 || filter !== '') && (
              <SearchField label="Filter" class="short" value={filter} onChange={setFilter} />
            )}
          </div>
          <ul class="entries mono">
            {matching.slice(0, SHOWN_MAX).map(([one, text]) => (
              <li key={one}>
                <Visible text={one} />
                {type === 'map' && <Visible text={shortened(text)} />}
                {isWritable && (
                  <IconButton
                    icon="close"
                    label={`Remove ${one}`}
                    title="Remove"
                    onClick={() => action.run(() => remove(one))}
                  />
                )}
              </li>
            ))}
          </ul>
          {matching.length > SHOWN_MAX && (
            <small>{formatCount(matching.length - SHOWN_MAX)} more. Filter to find them.</small>
          )}
        </>
      )}
      {isWritable && (
        <Form class="row entry" onSubmit={() => action.run(submit)}>
          {type !== 'counter' && (
            <TextField label={type === 'set' ? 'Element' : 'Field'} value={name} onChange={setName} required />
          )}
          {type !== 'set' && (
            <TextField
              label={type === 'map' ? 'Value, as JSON or text' : 'Amount, which may be negative'}
              value={value}
              onChange={setValue}
            />
          )}
          <button class="primary" disabled={action.isBusy}>
            {type === 'map' ? 'Set' : 'Add'}
          </button>
        </Form>
      )}
      {isWritable && replaced !== undefined && (
        <small>
          This replaces the value <Visible text={shortened(replaced)} />.
        </small>
      )}
      {version && <Facts version={version} />}
    </>
  )
}

function shortened(text: string): string {
  return text.length > VALUE_CHARS_MAX ? `${text.slice(0, VALUE_CHARS_MAX)}…` : text
}

/** Null if the key has no value. */
function jsonOf({ versions: [version] }: KeyState): string | null {
  return (version?.content && textOf(version.content.head)) ?? null
}

function fieldOf(json: string | null, name: string): string | undefined {
  return json === null ? undefined : entriesOf(json, 'map').find(([one]) => one === name)?.[1]
}

/** A map's values are cut from the indented text, because parsing them would round long numbers. */
function entriesOf(json: string, type: 'set' | 'map'): (readonly [name: string, json: string])[] {
  if (type === 'set') return (JSON.parse(json) as { value: string[] }).value.map((element) => [element, ''])
  const fields = indented(json)
    .replace(/\n {2}\}\n\}\s*$/, '')
    .split(/,?\n {4}(?=")/)
    .slice(1)
  return fields.map((field) => {
    const name = /^"[^"\\]*(?:\\.[^"\\]*)*"/.exec(field)?.[0] ?? '""'
    return [JSON.parse(name) as string, field.slice(name.length + 2).replace(/\n */g, ' ')]
  })
}
