// Copies the properties of an internal object that a public JSON document shows under the same names.

/**
 * The caller lists the names, so renaming an internal property causes a compile error instead of changing the public
 * document.
 */
export function pick<Source>(source: Source, ...names: readonly (keyof Source & string)[]): Record<string, unknown> {
  return Object.fromEntries(names.map((name) => [name, source[name]]))
}
