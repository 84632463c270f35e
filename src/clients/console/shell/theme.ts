// The colour theme follows the system until the user chooses the other one.

import { stored } from '../api/http.ts'

const KEY = 'quorate-theme'

export type Theme = 'light' | 'dark' | null

export function storedTheme(): Theme {
  const theme = stored(() => localStorage.getItem(KEY))
  return theme === 'light' || theme === 'dark' ? theme : null
}

export function isDark(theme: Theme): boolean {
  return theme === null ? matchMedia('(prefers-color-scheme: dark)').matches : theme === 'dark'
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
