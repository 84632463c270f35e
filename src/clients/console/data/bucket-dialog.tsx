// Creates a bucket or changes its settings. Only changed settings are sent, so that the others keep their exact values.
// The node validates them.

import { useState } from 'preact/hooks'
import { ApiError, request, segment } from '../api/http.ts'
import type { Settings } from '../api/types.ts'
import { useAction } from '../state/hooks.ts'
import { CheckField, Dialog, Form, SelectField, Submit, TextField } from '../ui/form.tsx'
import { type Kind, kindOf, KINDS } from './modes.ts'

type Field = Exclude<keyof Settings, 'conflict' | 'eviction'>
type Draft = Readonly<Record<Field, string>>

const DEFAULTS: Draft = {
  n: '3',
  r: 'quorum',
  w: 'quorum',
  sloppy: 'true',
  durability: 'durable',
  ttlSeconds: '',
  ttlJitter: '0',
  maxBytes: '',
  staleWhileRevalidateSeconds: '0',
  negativeTtlSeconds: '0',
  localCacheMs: '0',
  values: 'auto',
  ordered: 'false',
  changesSeconds: '0',
}
/** The values of the node's `cache` and `locks` presets. */
const STARTS: Partial<Record<Kind, Partial<Draft>>> = {
  cache: { durability: 'memory', r: '1', ttlJitter: '0.1' },
  atomic: { sloppy: 'false' },
}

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
  const before = existing ? draftOf(existing.settings) : DEFAULTS
  const draft = { ...before, ...(!existing && STARTS[kind]), ...edits }
  const canSpill = (kind === 'siblings' || kind === 'lww') && draft.durability === 'durable'
  const hidden: readonly Field[] = [
    ...(canSpill ? [] : (['values'] as const)),
    ...(kind === 'cache'
      ? (['changesSeconds'] as const)
      : (['maxBytes', 'staleWhileRevalidateSeconds', 'negativeTtlSeconds'] as const)),
    ...(kind === 'atomic' ? (['localCacheMs', 'durability', 'r', 'w'] as const) : []),
  ]
  const field = (which: Field) => ({
    value: draft[which],
    onChange: (value: string) => setEdits({ ...edits, [which]: value }),
  })

  const save = async (): Promise<void> => {
    const changed = (Object.keys(draft) as Field[]).filter((one) => draft[one] !== before[one] && !hidden.includes(one))
    const json = {
      ...(!existing && (kind === 'cache' ? { conflict: 'lww', eviction: true } : { conflict: kind })),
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
  const levels = (current: string): string[] => [...new Set(['quorum', 'all', ...numbers, current])]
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
          <div class="fields">
            <TextField
              label="Replicas (N)"
              hint="Copies of each key."
              disabled={existing !== undefined}
              {...field('n')}
            />
            {kind !== 'atomic' && (
              <>
                <SelectField
                  label="Read quorum (R)"
                  hint="Answers that a read awaits."
                  options={levels(draft.r)}
                  {...field('r')}
                />
                <SelectField
                  label="Write quorum (W)"
                  hint="Answers that a write awaits."
                  options={levels(draft.w)}
                  {...field('w')}
                />
                <SelectField
                  label="Durability"
                  hint="Durable waits for the disk."
                  options={['durable', 'memory']}
                  disabled={existing !== undefined}
                  {...field('durability')}
                />
                <TextField label="Local cache (ms)" hint="How stale a hot key may be." {...field('localCacheMs')} />
              </>
            )}
            {canSpill && (
              <SelectField
                label="Values"
                hint="Auto moves them to disk when memory runs short."
                options={['auto', 'disk', 'memory']}
                {...field('values')}
              />
            )}
            <TextField
              label="Default TTL"
              hint="Seconds, or such as 5m or 7d."
              placeholder="none"
              {...field('ttlSeconds')}
            />
            <TextField label="TTL jitter" hint="From 0 to 1. Spreads expiries." {...field('ttlJitter')} />
            {kind !== 'cache' && (
              <TextField
                label="Change feed"
                hint="How long a consumer may be away, such as 1d. 0 turns it off."
                {...field('changesSeconds')}
              />
            )}
            {kind === 'cache' && (
              <>
                <TextField
                  label="Size per node"
                  hint="Such as 512MiB."
                  placeholder="free memory"
                  {...field('maxBytes')}
                />
                <TextField
                  label="Stale window"
                  hint="Seconds that a lease read may get an expired value."
                  {...field('staleWhileRevalidateSeconds')}
                />
                <TextField
                  label="Negative TTL"
                  hint="Seconds that a known miss is remembered."
                  {...field('negativeTtlSeconds')}
                />
              </>
            )}
          </div>
          {kind !== 'atomic' && (
            <CheckField
              label="Sloppy quorum"
              hint="Fallbacks answer for unreachable replicas, so requests keep working."
              value={draft.sloppy === 'true'}
              onChange={(isOn) => setEdits({ ...edits, sloppy: String(isOn) })}
            />
          )}
          <CheckField
            label="Ordered keys"
            hint="An index in memory lists keys in order and by range."
            value={draft.ordered === 'true'}
            onChange={(isOn) => setEdits({ ...edits, ordered: String(isOn) })}
          />
        </details>
        <Submit action={action} onCancel={onClose}>
          {existing ? 'Save settings' : 'Create bucket'}
        </Submit>
      </Form>
    </Dialog>
  )
}

function draftOf(settings: Settings): Draft {
  const fields = Object.keys(DEFAULTS) as Field[]
  return Object.fromEntries(fields.map((one) => [one, String(settings[one] ?? DEFAULTS[one])])) as Draft
}

/** Text with a unit goes to the node as it is. */
function jsonOf(typed: string): unknown {
  const text = typed.trim()
  if (text === '') return null
  if (text === 'true' || text === 'false') return text === 'true'
  return /^[\d.]+$/.test(text) && Number.isFinite(Number(text)) ? Number(text) : text
}
