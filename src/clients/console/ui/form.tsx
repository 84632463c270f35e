// Labelled form controls, and a modal dialog. The browser's own elements supply the keyboard behaviour.

import type { ComponentChildren, RefObject } from 'preact'
import { useId, useLayoutEffect, useRef } from 'preact/hooks'
import type { Action } from '../state/hooks.ts'
import { Button, Failure, IconButton } from './parts.tsx'
import { Visible } from './text.tsx'

interface FieldProps<T> {
  readonly label: string
  readonly value: T
  readonly onChange: (value: T) => void
  readonly hint?: string | undefined
  readonly disabled?: boolean
}

export function Form(props: { onSubmit: () => void; class?: string; children: ComponentChildren }) {
  const submit = (event: Event): void => {
    event.preventDefault()
    props.onSubmit()
  }
  return (
    <form class={props.class ?? 'stack'} onSubmit={submit}>
      {props.children}
    </form>
  )
}

export function TextField(
  props: FieldProps<string> & { placeholder?: string; required?: boolean; autofocus?: boolean },
) {
  const { label, hint, onChange, ...rest } = props
  const id = useId()
  return (
    <div class="field">
      <label for={id}>{label}</label>
      <input
        id={id}
        autocomplete="off"
        autocapitalize="off"
        spellcheck={false}
        aria-describedby={hint && `${id}-hint`}
        onInput={(event) => onChange(event.currentTarget.value)}
        {...rest}
      />
      {hint && <small id={`${id}-hint`}>{hint}</small>}
    </div>
  )
}

export function SelectField(props: FieldProps<string> & { options: readonly (string | readonly [string, string])[] }) {
  const { label, hint, onChange, options, ...rest } = props
  const id = useId()
  return (
    <div class="field">
      <label for={id}>{label}</label>
      <select
        id={id}
        aria-describedby={hint && `${id}-hint`}
        onChange={(e) => onChange(e.currentTarget.value)}
        {...rest}
      >
        {options.map((option) => {
          const [value, title] = typeof option === 'string' ? [option, option] : option
          return (
            <option key={value} value={value}>
              {title}
            </option>
          )
        })}
      </select>
      {hint && <small id={`${id}-hint`}>{hint}</small>}
    </div>
  )
}

/** The label is also the placeholder. */
export function SearchField({ label, onChange, ...rest }: FieldProps<string> & { class?: string }) {
  return (
    <input
      type="search"
      aria-label={label}
      placeholder={label}
      onInput={(event) => onChange(event.currentTarget.value)}
      {...rest}
    />
  )
}

export function CheckField({ label, hint, value, onChange, disabled = false }: FieldProps<boolean>) {
  return (
    <label class="check">
      <input type="checkbox" checked={value} disabled={disabled} onChange={(e) => onChange(e.currentTarget.checked)} />
      <span>
        {label}
        {hint && <small>{hint}</small>}
      </span>
    </label>
  )
}

export function Segments<T extends string>(props: FieldProps<T> & { options: readonly T[] }) {
  return (
    <div class="segments" role="group" aria-label={props.label}>
      {props.options.map((option) => (
        <Button aria-pressed={option === props.value} onClick={() => props.onChange(option)}>
          {option}
        </Button>
      ))}
    </div>
  )
}

/** Shows the `dialog` element that gets the result, above any other, for as long as its component lives. */
export function useModal(): RefObject<HTMLDialogElement | null> {
  const ref = useRef<HTMLDialogElement>(null)
  useLayoutEffect(() => {
    const dialog = ref.current
    const opener = document.activeElement
    dialog?.showModal()
    return () => {
      dialog?.close()
      if (opener instanceof HTMLElement) opener.focus()
    }
  }, [])
  return ref
}

/** `name` is a stored name that follows the title. */
export function Dialog(props: {
  title: string
  name?: string | undefined
  onClose: () => void
  children: ComponentChildren
}) {
  const ref = useModal()
  const id = useId()
  return (
    <dialog ref={ref} aria-labelledby={id} onClose={props.onClose}>
      <header>
        <h2 id={id}>
          {props.title} {props.name !== undefined && <Visible text={props.name} />}
        </h2>
        <IconButton icon="close" label="Close" onClick={props.onClose} />
      </header>
      {props.children}
    </dialog>
  )
}

/** The end of a dialog's form: the error of its action, and the buttons that cancel and submit it. */
export function Submit(props: {
  action: Action
  onCancel: () => void
  isDanger?: boolean
  isReady?: boolean
  children: ComponentChildren
}) {
  const { action, onCancel, isDanger, isReady = true, children } = props
  return (
    <>
      <Failure error={action.error} />
      <footer>
        <Button onClick={onCancel}>Cancel</Button>
        <button class={isDanger ? 'primary danger' : 'primary'} disabled={!isReady || action.isBusy}>
          {children}
        </button>
      </footer>
    </>
  )
}
