// Creates a bucket or changes its settings. Only changed settings are sent, so that the others keep their exact values.

import { useRef, useState } from 'preact/hooks'
import {
  PRESETS,
  quorumAboveN,
  SETTING_NAMES,
  type SettingName,
  SETTINGS,
  withDefaults,
} from '../../../core/membership/bucket-settings.ts'
import { SETTING_TEXTS } from '../../../core/membership/setting-texts.ts'
import { type BucketState, holdsKeys, readBucket } from '../api/buckets.ts'
import { ApiError, isConflict, segment, send, successful } from '../api/http.ts'
import type { Settings } from '../api/types.ts'
import { useAction, useClearOnEdit } from '../state/hooks.ts'
import { CheckField, Dialog, Form, SelectField, Submit, TextField } from '../ui/form.tsx'
import { type Kind, kindOf, KINDS } from './modes.ts'
import { fieldText, fieldValue, labelOf } from './setting-fields.ts'

type Draft = Readonly<Record<SettingName, string>>

const FIELDS = Object.keys(SETTING_TEXTS) as readonly SettingName[]
const STARTS: Partial<Record<Kind, Partial<Settings>>> = { cache: PRESETS.cache, atomic: PRESETS.locks }
const EXISTS = 'A bucket of this name already exists, so nothing was changed. Open it to change its settings.'

interface Props {
  readonly existing?: BucketState & { readonly name: string }
  readonly onClose: () => void
  readonly onSaved: (name: string) => void
}

export function BucketDialog({ existing, onClose, onSaved }: Props) {
  const [name, setName] = useState(existing?.name ?? '')
  const [kind, setKind] = useState<Kind>(existing ? kindOf(existing.settings) : 'siblings')
  const [edits, setEdits] = useState<Partial<Draft>>({})
  /** The settings that the user has seen. */
  const [seen, setSeen] = useState<BucketState | undefined>(existing)
  /** The bucket that a request without an answer may have created or changed. */
  const inDoubt = useRef<string | null>(null)
  const action = useAction()
  useClearOnEdit(action, [name, kind, edits])
  const before = draftOf(seen?.settings ?? {})
  const start = existing ? before : draftOf({ conflict: kind, ...STARTS[kind] })
  const edited = { ...start, ...edits }
  const offered = FIELDS.filter((one) => isOffered(one, kind, edited))
  const draft = { ...start, ...Object.fromEntries(offered.map((one) => [one, edited[one]])) }

  const save = async (): Promise<void> => {
    const changed = SETTING_NAMES.filter((one) => draft[one] !== before[one] || (!seen && one === 'conflict'))
    const json = Object.fromEntries(changed.map((one) => [one, fieldValue(one, draft[one])]))
    const wanted = withDefaults({ ...seen?.settings, ...json })
    const quorum = quorumAboveN(wanted)
    if (quorum) throw new Error(`${labelOf(quorum)} must be at most ${labelOf('n')}, which is ${wanted.n}.`)
    const differences = ({ settings }: BucketState, from: Settings): SettingName[] =>
      SETTING_NAMES.filter((one) => withDefaults(settings)[one] !== withDefaults(from)[one])
    const mayBeMine = inDoubt.current === name
    /** A repeated request fails the condition that its first attempt has passed. */
    const explainConflict = async (): Promise<void> => {
      const now = await readBucket(name)
      if ((seen || mayBeMine) && differences(now, wanted).length === 0) return
      if (!seen) throw new Error(mayBeMine ? `${EXISTS} Your earlier attempt may have created it.` : EXISTS)
      setSeen(now)
      const shown = draftOf(now.settings)
      const news = differences(now, seen.settings).map((one) => ` ${labelOf(one)} is now ${shown[one] || 'empty'}.`)
      const who = mayBeMine ? 'Your earlier attempt, or someone else,' : 'Someone'
      throw new Error(`${who} has changed the settings meanwhile.${news.join('')} Save again to apply your changes.`)
    }
    const write = async (): Promise<void> => {
      // The condition of a creation passes for a bucket that has keys but was never configured.
      if (!seen && (await holdsKeys(name))) return explainConflict()
      const headers = seen ? { 'if-match': seen.etag } : { 'if-none-match': '*' }
      const sent = send(`v1/buckets/${segment(name)}`, { method: 'PUT', json, headers }).then(successful)
      const response = await sent.catch((error: unknown) => {
        if (!(error instanceof ApiError)) throw error
        if (isConflict(error) || error.code === 'bucket-fixed') return explainConflict()
        if (error.mayHaveApplied) inDoubt.current = name
        throw error
      })
      if (response?.headers.get('quorate-other-writer') !== 'possible') return
      const writer = wanted.standby ? 'the clients' : 'the mirror'
      throw new Error(
        `The settings were saved, but on too few members, so ${writer} may go on writing through the others. Stop ${writer}.`,
      )
    }
    await write()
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
  return Object.fromEntries(FIELDS.map((one) => [one, fieldText(one, settings[one])])) as Draft
}
