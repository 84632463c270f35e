// The colour theme follows the system until the user chooses the other one.

import { stored } from '../api/http.ts'

const KEY = 'quorate-theme'
const SYSTEM_IS_DARK = '(prefers-color-scheme: dark)'

export type Theme = 'light' | 'dark' | null

export function storedTheme(): Theme {
  const theme = stored(() => localStorage.getItem(KEY))
  return theme === 'light' || theme === 'dark' ? theme : null
}

export function isDark(theme: Theme): boolean {
  return theme === null ? matchMedia(SYSTEM_IS_DARK).matches : theme === 'dark'
}

/** Calls the listener now, and again when the system or another tab changes the theme. */
export function followTheme(listener: (isDark: boolean) => void): void {
  const report = (): void => listener(isDark(storedTheme()))
  matchMedia(SYSTEM_IS_DARK).addEventListener('change', report)
  addEventListener('storage', report)
  report()
}

export function applyTheme(theme: Theme): void {
  document.documentElement.style.colorScheme = theme ?? ''
}

/** Switching back to the system's theme forgets the choice. */
export function switchTheme(current: Theme): Theme {
  const wantsDark = !isDark(current)
  const theme = wantsDark === isDark(null) ? null : wantsDark ? 'dark' : 'light'
  stored(() => (theme === null ? localStorage.removeItem(KEY) : localStorage.setItem(KEY, theme)))
  applyTheme(theme)
  return theme
}
