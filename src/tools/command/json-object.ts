// Accessors for JSON whose shape cannot be trusted, such as a user's file. A property of the wrong type reads as absent.

export type JsonObject = ReadonlyMap<string, unknown>

export function jsonObject(value: unknown): JsonObject {
  return new Map(typeof value === 'object' && value !== null && !Array.isArray(value) ? Object.entries(value) : [])
}

export function listAt(from: JsonObject, name: string): readonly unknown[] {
  const value = from.get(name)
  return Array.isArray(value) ? value : []
}

export function objectsAt(from: JsonObject, name: string): readonly JsonObject[] {
  return listAt(from, name).map(jsonObject)
}

export function textsAt(from: JsonObject, name: string): readonly string[] {
  return listAt(from, name).filter((item) => typeof item === 'string')
}

export function textAt(from: JsonObject, name: string): string | null {
  const value = from.get(name)
  return typeof value === 'string' ? value : null
}

export function numberAt(from: JsonObject, name: string): number | null {
  const value = from.get(name)
  return typeof value === 'number' ? value : null
}

export function flagAt(from: JsonObject, name: string): boolean {
  return from.get(name) === true
}

/** Undefined if the text is not JSON. */
export function parseJson(text: string): unknown {
  try {
    return JSON.parse(text)
  } catch {
    return undefined
  }
}
