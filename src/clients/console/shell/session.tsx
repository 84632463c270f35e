// Finds out what the user may do, and asks for a token if the node requires one or stops accepting the current one.

import { useEffect, useRef, useState } from 'preact/hooks'
import { ApiError, hasToken, request, setToken, whenUnauthenticated } from '../api/http.ts'
import type { Identity } from '../api/types.ts'
import { useAction, useLoad } from '../state/hooks.ts'
import { Form } from '../ui/form.tsx'
import { Logo } from '../ui/icon.tsx'
import { Failure, Loading, Notice } from '../ui/parts.tsx'
import { App } from './app.tsx'

export function Session() {
  const [refusal, setRefusal] = useState<{ hadToken: boolean } | null>(null)

  useEffect(() => whenUnauthenticated(() => setRefusal((last) => last ?? { hadToken: hasToken() })), [])
  // The node reloads its tokens while it runs, so the scopes may change.
  const { value, error, reload } = useLoad(
    async (signal) => (refusal ? undefined : request<Identity>('v1/whoami', { signal })),
    [refusal === null],
    (identity) => (identity ? 15_000 : 2000),
  )

  if (refusal) return <SignIn isExpired={refusal.hadToken} onSignedIn={() => setRefusal(null)} />
  if (value) return <App identity={value} />
  return <main class="gate">{error ? <Failure error={error} retry={reload} /> : <Loading what="the console" />}</main>
}

function SignIn({ isExpired, onSignedIn }: { isExpired: boolean; onSignedIn: () => void }) {
  const [token, setText] = useState('')
  const action = useAction()
  const input = useRef<HTMLInputElement>(null)
  useEffect(() => input.current?.focus(), [])
  const signIn = async (): Promise<void> => {
    if (!/^[!-~]+$/.test(token.trim())) throw new Error('A token has only ASCII characters and no spaces.')
    setToken(token.trim())
    await request('v1/whoami').catch((error: unknown) => {
      setToken(null)
      throw error instanceof ApiError && error.status === 401
        ? new Error('This node does not accept the token.')
        : error
    })
    onSignedIn()
  }
  return (
    <main class="gate">
      <Form class="card stack" onSubmit={() => action.run(signIn)}>
        <h1 class="brand">
          <Logo /> Sign in to Quorate
        </h1>
        {isExpired && !action.error && <Notice tone="warn">This node no longer accepts your token.</Notice>}
        <div class="field">
          <label for="token">Token</label>
          <input
            id="token"
            type="password"
            autocomplete="off"
            ref={input}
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
    </main>
  )
}
