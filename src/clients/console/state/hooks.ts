// Hooks for asynchronous work: loading, polling, and actions that the user starts.

import { useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks'
import { ApiError, whenSignedIn } from '../api/http.ts'

export interface Loaded<T> {
  /** The last value for these dependencies. It stays during a reload, and beside a later error. */
  readonly value: T | undefined
  readonly error: Error | undefined
  readonly isLoading: boolean
  readonly reload: () => void
}

/**
 * Loads whenever `deps` change. With `everyMs`, it loads again that long after each result, but only while the tab is
 * visible. Nothing is loaded while the user has to sign in.
 */
export function useLoad<T>(
  load: (signal: AbortSignal) => Promise<T>,
  deps: readonly (string | number | boolean | null | undefined)[],
  everyMs?: number | ((value: T | undefined) => number),
): Loaded<T> {
  const id = JSON.stringify(deps)
  const [reloads, setReloads] = useState(0)
  const [state, setState] = useState<{ id: string; reloads: number; value?: T | undefined; error?: Error }>()
  const latest = useRef(load)
  latest.current = load
  useEffect(() => {
    const controller = new AbortController()
    const { signal } = controller
    const run = async (): Promise<void> => {
      let value: T | undefined
      do {
        try {
          value = await whenSignedIn(() => latest.current(signal), signal)
          if (!signal.aborted) setState({ id, reloads, value })
        } catch (error) {
          if (signal.aborted) return
          setState((last) => ({ id, reloads, value: last?.id === id ? last.value : undefined, error: asError(error) }))
        }
        if (everyMs === undefined) return
        await delay(typeof everyMs === 'number' ? everyMs : everyMs(value))
        await visible()
      } while (!signal.aborted)
    }
    void run()
    return () => controller.abort()
  }, [id, reloads])
  const current = state?.id === id ? state : undefined
  return {
    value: current?.value,
    error: current?.error,
    isLoading: current?.reloads !== reloads,
    reload: () => setReloads((last) => last + 1),
  }
}

export interface Action {
  readonly isBusy: boolean
  readonly error: Error | undefined
  /** Does nothing while an earlier run is in progress, so a double click writes once. */
  readonly run: (work: () => Promise<unknown>) => void
  /** Drops the error, because the user has gone on to something else. */
  readonly clear: () => void
}

export function useAction(): Action {
  const [state, setState] = useState<{ isBusy: boolean; error?: Error }>({ isBusy: false })
  const isRunning = useRef(false)
  const run = async (work: () => Promise<unknown>): Promise<void> => {
    if (isRunning.current) return
    isRunning.current = true
    setState({ isBusy: true })
    try {
      await work()
      setState({ isBusy: false })
    } catch (error) {
      setState({ isBusy: false, error: asError(error) })
    }
    isRunning.current = false
  }
  const clear = (): void => setState(({ isBusy }) => ({ isBusy }))
  return { isBusy: state.isBusy, error: state.error, run: (work) => void run(work), clear }
}

/** Drops the error once the user changes the input that got it. The warning that a write may have applied stays. */
export function useClearOnEdit({ error, clear }: Action, inputs: readonly unknown[]): void {
  useLayoutEffect(() => {
    const mayHaveApplied = error instanceof ApiError && error.mayHaveApplied
    if (error !== undefined && !mayHaveApplied) clear()
  }, inputs)
}

/** Calls `effect` when the value changes. Undefined stands for a value that is not known, and is no change. */
export function useOnChange(value: string | number | boolean | undefined, effect: () => void): void {
  const known = useRef(value)
  useEffect(() => {
    if (value === undefined) return
    if (known.current !== undefined && known.current !== value) effect()
    known.current = value
  }, [value])
}

/** The value, once it has stopped changing for a moment. */
export function useDebounced<T>(value: T): T {
  const [stable, setStable] = useState(value)
  useEffect(() => {
    const timer = setTimeout(() => setStable(value), 250)
    return () => clearTimeout(timer)
  }, [value])
  return stable
}

export function delay(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms))
}

export function asError(error: unknown): Error {
  return error instanceof Error ? error : new Error(String(error))
}

async function visible(): Promise<void> {
  while (document.hidden)
    await new Promise((resolve) => document.addEventListener('visibilitychange', resolve, { once: true }))
}
