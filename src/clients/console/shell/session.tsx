// Finds out what the user may do, and asks for a token if the node requires one or stops accepting the current one.
// The application is then only hidden, so that whatever was typed into it is still there afterwards.

import { useState } from 'preact/hooks'
import { access, ApiError, request, signIn } from '../api/http.ts'
import type { Identity } from '../api/types.ts'
import { useAction, useLoad } from '../state/hooks.ts'
import { useStore } from '../state/store.ts'
import { unsaved } from '../state/unsaved.ts'
import { Form, useModal } from '../ui/form.tsx'
import { Logo } from '../ui/icon.tsx'
import { Failure, Loading, Notice } from '../ui/parts.tsx'
import { App } from './app.tsx'
import { DiscardDialog } from './discard-dialog.tsx'

export function Session() {
  const { refusal } = useStore(access)
  // The node reloads its tokens while it runs, so the scopes may change.
  const { value, error, reload } = useLoad(
    (signal) => request<Identity>('v1/whoami', { signal }),
    [],
    (identity) => (identity ? 15_000 : 2000),
  )
  return (
    <>
      <div hidden={refusal !== null}>
        {value ? (
          <App identity={value} />
        ) : (
          <main class="gate">{error ? <Failure error={error} retry={reload} /> : <Loading what="the console" />}</main>
        )}
      </div>
      {refusal && <SignIn isExpired={refusal.hadToken} onSignedIn={reload} />}
      <DiscardDialog />
    </>
  )
}

/** It is modal, because a dialog that is open in the hidden application would block anything else. */
function SignIn({ isExpired, onSignedIn }: { isExpired: boolean; onSignedIn: () => void }) {
  const [token, setText] = useState('')
  const { hasEdit } = useStore(unsaved)
  const action = useAction()
  const dialog = useModal()
  const submit = async (): Promise<void> => {
    if (!/^[!-~]+$/.test(token.trim())) throw new Error('A token has only ASCII characters and no spaces.')
    await signIn(token.trim()).catch((error: unknown) => {
      throw error instanceof ApiError && error.status === 401
        ? new Error('This node does not accept the token.')
        : error
    })
    onSignedIn()
  }
  return (
    <dialog
      ref={dialog}
      class="gate"
      aria-label="Sign in"
      onKeyDown={(event) => event.key === 'Escape' && event.preventDefault()}
      onClose={() => dialog.current?.showModal()}
    >
      <Form class="card stack" onSubmit={() => action.run(submit)}>
        <h1 class="brand">
          <Logo /> Sign in to Quorate
        </h1>
        {isExpired && !action.error && <Notice tone="warn">This node no longer accepts your token.</Notice>}
        {hasEdit && <Notice tone="info">Your unsaved change is kept. Sign in to go on with it.</Notice>}
        <div class="field">
          <label for="token">Token</label>
          <input
            id="token"
            type="password"
            autocomplete="off"
            autofocus
            required
            value={token}
            onInput={(event) => setText(event.currentTarget.value)}
          />
          <small>
            An operator makes one with <code>quorate token create</code>. It is kept until you close this tab.
          </small>
        </div>
        <Failure error={action.error} />
        <button class="primary" disabled={action.isBusy}>
          Sign in
        </button>
      </Form>
    </dialog>
  )
}
