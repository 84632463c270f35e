// Names members in a message for operators.

const NAMES_MAX = 3

/** Lists the first few names, so that a text stays within the limit of a peer message. */
export function named(names: readonly string[]): string {
  const more = names.length - NAMES_MAX
  const shown = more > 0 ? [...names.slice(0, NAMES_MAX), `${more} more`] : names
  return shown.length > 1 ? `${shown.slice(0, -1).join(', ')} and ${shown.at(-1)}` : shown.join('')
}

/** The names, then the verb in the form that agrees with them. */
export function subject(names: readonly string[], singular: string, plural: string): string {
  return `${named(names)} ${names.length === 1 ? singular : plural}`
}
