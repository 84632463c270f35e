// Selects the properties of an internal object that a public JSON document shows under the same names.

/** The names are written out at the call, so renaming a property fails to compile instead of changing the document. */
export function pick<Source>(source: Source, ...names: readonly (keyof Source & string)[]): Record<string, unknown> {
  return Object.fromEntries(names.map((name) => [name, source[name]]))
}
