// Recognizes syntax that was meant for a shell or a template, but has ended up in a value. Env files, Compose items and
// config files pass their text on as it is.

/** `~`, `~user`, `$HOME` or `${HOME}` at the start of a path. */
export const HOME: RegExp = /^(?:~[\w.-]*|\$HOME|\$\{HOME\})(?=\/|$)/

/**
 * Each description completes a sentence about a value, without showing any of it. A generated password may hold any
 * character, so the patterns ask for more than a lone `$`, `#` or `%`.
 */
const KINDS: readonly (readonly [RegExp, description: string])[] = [
  [/^(["']).*\1$|^[“„‘].*[”“’]$/s, 'is enclosed in quotes, which count as part of its value'],
  [/^#.*\s|\s#/s, 'has a # comment, which counts as part of its value'],
  [
    /\$\{\w+(?:[:?+-][^}]*)?\}|\$\([\w ./<|-]+\)|^`.+`$|(?:^|[/=])(?:\$[A-Z_][A-Z\d_]+|%[A-Z_]+%)(?:[/\\.:-]|$)/,
    'has a variable or a command that no shell has expanded',
  ],
  [/\{\{.+\}\}|(?:^|[/=])<[\w -]+>/, 'has a placeholder that nothing has filled in'],
  [/\s(?:--[a-z]{3}|QUORATE_[A-Z])|^QUORATE_\w+\s*=/, 'has the name of a setting in its value'],
  [/^=(?:\s|$)/, 'starts with =, which must not have spaces around it'],
]

/** What templates write for a missing value, and people for none. */
const NO_VALUE = /^(?:null|nil|none|undefined|false|off|<no value>)$/i

export function straySyntaxOf(text: string): string | null {
  return KINDS.find(([pattern]) => pattern.test(text))?.[1] ?? null
}

export function standsForNoValue(text: string): boolean {
  return NO_VALUE.test(text)
}
