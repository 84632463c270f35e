// Creates a bucket or changes its settings. Only changed settings are sent, so that the others keep their exact values.
// The node validates them.

import { useState } from 'preact/hooks'
import {
  PRESETS,
  SETTING_NAMES,
  type SettingName,
  SETTINGS,
  withDefaults,
} from '../../../core/membership/bucket-settings.ts'
import { SETTING_TEXTS } from '../../../core/membership/setting-texts.ts'
import { ApiError, request, segment } from '../api/http.ts'
import type { Settings } from '../api/types.ts'
import { useAction } from '../state/hooks.ts'
import { CheckField, Dialog, Form, SelectField, Submit, TextField } from '../ui/form.tsx'
import { type Kind, kindOf, KINDS } from './modes.ts'

type Draft = Readonly<Record<SettingName, string>>

const FIELDS = Object.keys(SETTING_TEXTS) as readonly SettingName[]
const STARTS: Partial<Record<Kind, Partial<Settings>>> = { cache: PRESETS.cache, atomic: PRESETS.locks }

interface Props {
  readonly existing?: { readonly name: string; readonly settings: Settings; readonly etag: string }
  readonly onClose: () => void
  readonly onSaved: (name: string) => void
}

export function BucketDialog({ existing, onClose, onSaved }: Props) {
  const [name, setName] = useState(existing?.name ?? '')
  const [kind, setKind] = useState<Kind>(existing ? kindOf(existing.settings) : 'siblings')
  const [edits, setEdits] = useState<Partial<Draft>>({})
  const action = useAction()
  const before = draftOf(existing?.settings ?? {})
  const start = existing ? before : draftOf({ conflict: kind, ...STARTS[kind] })
  const edited = { ...start, ...edits }
  const offered = FIELDS.filter((one) => isOffered(one, kind, edited))
  const draft = { ...start, ...Object.fromEntries(offered.map((one) => [one, edited[one]])) }

  const save = async (): Promise<void> => {
    const changed = SETTING_NAMES.filter((one) => draft[one] !== before[one])
    const json = {
      ...(!existing && { conflict: draft.conflict }),
      ...Object.fromEntries(changed.map((one) => [one, jsonOf(draft[one])])),
    }
    const headers = existing ? { 'if-match': existing.etag } : { 'if-none-match': '*' }
    await request(`v1/buckets/${segment(name)}`, { method: 'PUT', json, headers }).catch((error: unknown) => {
      if (!(error instanceof ApiError) || error.status !== 412) throw error
      throw new Error(
        existing
          ? 'Someone has changed the settings meanwhile. Close this dialog, and open it again.'
          : 'A bucket of this name already exists.',
      )
    })
    onSaved(name)
  }
  const numbers = Array.from({ length: Math.min(15, Number(draft.n) || 1) }, (_, index) => String(index + 1))
  const control = (which: SettingName) => {
    const { type, isFixed } = SETTINGS[which]
    const props = {
      label: which,
      ...SETTING_TEXTS[which].field,
      disabled: existing !== undefined && isFixed === true,
      value: draft[which],
      onChange: (value: string | boolean) => setEdits({ ...edits, [which]: String(value) }),
    }
    if (type.kind === 'flag') return <CheckField key={which} {...props} value={props.value === 'true'} />
    const options = type.kind === 'level' ? [...new Set(['quorum', 'all', ...numbers, props.value])] : type.words
    if (options) return <SelectField key={which} {...props} options={options} />
    return <TextField key={which} {...props} />
  }
  const flags = offered.filter((one) => SETTINGS[one].type.kind === 'flag')
  return (
    <Dialog title={existing ? 'Settings of' : 'New bucket'} name={existing?.name} onClose={onClose}>
      <Form onSubmit={() => action.run(save)}>
        {existing ? (
          <p class="note">
            <strong>{KINDS[kind].title}.</strong> {KINDS[kind].does} The mode, the replicas and the durability are
            fixed. To change them, copy the data to a new bucket.
          </p>
        ) : (
          <>
            <TextField label="Name" value={name} onChange={setName} required autofocus />
            <fieldset class="choices">
              <legend>Mode, which cannot change later</legend>
              {(Object.keys(KINDS) as Kind[]).map((one) => (
                <label>
                  <input type="radio" name="mode" checked={one === kind} onChange={() => setKind(one)} />
                  <strong>{KINDS[one].title}</strong>
                  <span>
                    {KINDS[one].does} <small>{KINDS[one].suits}</small>
                  </span>
                </label>
              ))}
            </fieldset>
          </>
        )}
        <details open={existing !== undefined}>
          <summary>Replication and expiry</summary>
          <div class="fields">{offered.filter((one) => !flags.includes(one)).map(control)}</div>
          {flags.map(control)}
        </details>
        <Submit action={action} onCancel={onClose}>
          {existing ? 'Save settings' : 'Create bucket'}
        </Submit>
      </Form>
    </Dialog>
  )
}

function isOffered(name: SettingName, kind: Kind, { durability }: Draft): boolean {
  if (name === 'values') return (kind === 'siblings' || kind === 'lww') && durability === 'durable'
  const { onlyFor = kind, notFor } = SETTINGS[name]
  return SETTING_TEXTS[name].field !== undefined && onlyFor === kind && notFor !== kind
}

function draftOf(shown: object): Draft {
  const settings = withDefaults(shown)
  return Object.fromEntries(FIELDS.map((one) => [one, String(settings[one] ?? '')])) as Draft
}

/** Text with a unit goes to the node as it is. */
function jsonOf(typed: string): unknown {
  const text = typed.trim()
  if (text === '') return null
  if (text === 'true' || text === 'false') return text === 'true'
  return /^[\d.]+$/.test(text) && Number.isFinite(Number(text)) ? Number(text) : text
}
