// Copies the properties of an internal object that a public JSON document shows under the same names.

/**
 * The caller lists the names, so renaming an internal property causes a compile error instead of changing the public
 * document.
 */
export function pick<Source, Name extends keyof Source>(source: Source, ...names: readonly Name[]): Pick<Source, Name> {
  return Object.fromEntries(names.map((name) => [name, source[name]])) as Pick<Source, Name>
}
